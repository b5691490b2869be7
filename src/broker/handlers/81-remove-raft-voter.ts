// RemoveRaftVoter (KIP-853) is always refused, because the cluster chooses its voters itself. The
// response names the commands that have the wanted effect.
import {
  removeRaftVoterRequest,
  removeRaftVoterResponse,
} from '../../wire/messages/81-remove-raft-voter.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The RemoveRaftVoter API. */
export const removeRaftVoterApi: Api = defineAdminApi({
  key: 81,
  minVersion: 0,
  maxVersion: 0,
  request: removeRaftVoterRequest,
  response: removeRaftVoterResponse,
  handle: (admin, { voterId }) => admin.cluster.changeVoter(voterId).then(() => ({})),
  failure: (_, error) => error,
})
