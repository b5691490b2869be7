// Lets one installation of the operator serve a namespace. Two would restart brokers at the same
// time, and undo each other's templates. The first records its name on the namespace's clusters,
// and any other only reports that.
import { GROUP } from '../../src/manage/apply/kinds.ts'
import { STRATALOG, type Context } from './cluster/spec.ts'
import { byAge, type KubeObject } from './kube.ts'
import type { Pass } from './loops.ts'
import { holdRights } from './resources/finalizers.ts'
import { announce, failure } from './status.ts'

const OPERATOR = `${GROUP}/operator`
/** Kubernetes forgets an event after an hour. A handover wakes the loop at once. */
const REMINDER_MS = 600_000

const holderOf = ({ metadata }: KubeObject) => metadata.annotations?.[OPERATOR]

/** Returns a pass that runs `pass` only while the namespace belongs to this installation. */
export function withTenure(context: Context, pass: Pass): Pass {
  const { kube, settings } = context
  const self = `${settings.namespace}/${settings.name}`
  let remindMs = 0
  return async () => {
    const clusters = (await kube.list(STRATALOG)).sort(byAge)
    const held = clusters.find(holderOf)
    if (held === undefined || holderOf(held) === self) {
      // Two installations begin with the same cluster, so the second gets a conflict.
      for (const cluster of clusters.filter((one) => !holderOf(one)))
        await kube.patch(cluster, {}, { annotations: { [OPERATOR]: self } })
      return pass()
    }
    await holdRights(context, false)
    if (Date.now() >= remindMs) {
      const message =
        `The operator ${self} leaves this namespace to ${holderOf(held)}. To hand it over, run ` +
        `'kubectl annotate -n ${kube.namespace} --overwrite stratalogs --all ${OPERATOR}=${self}'`
      await announce(kube, held, failure(message))
      remindMs = Date.now() + REMINDER_MS
    }
    return REMINDER_MS
  }
}
