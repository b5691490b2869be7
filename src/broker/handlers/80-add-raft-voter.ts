// AddRaftVoter (KIP-853) is always refused, because the cluster chooses its voters itself. The
// response names the commands that have the wanted effect.
import { addRaftVoterRequest, addRaftVoterResponse } from '../../wire/messages/80-add-raft-voter.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The AddRaftVoter API. */
export const addRaftVoterApi: Api = defineAdminApi({
  key: 80,
  minVersion: 0,
  maxVersion: 1,
  request: addRaftVoterRequest,
  response: addRaftVoterResponse,
  handle: (admin, { voterId }) => admin.cluster.changeVoter(voterId).then(() => ({})),
  failure: (_, error) => error,
})
