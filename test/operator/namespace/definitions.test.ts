// The operator's definitions must not change what `kubectl get NAME` shows for other kinds.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseAllDocuments } from 'yaml'

/** The short names of Kubernetes and Strimzi, and the plural of a kind of NATS. */
const TAKEN = `all cj cm crd crds cs csr deploy ds ep ev hpa ing ip limits netpol no ns pc pdb po pv
  pvc quota rc rs sa sc sts svc vac k kt ku strimzi streams`.split(/\s+/)

test('no name of a definition hides another kind', () => {
  const file = new URL('../../../infra/helm/operator/crds/stratalog.yaml', import.meta.url)
  const names = parseAllDocuments(readFileSync(file, 'utf8')).flatMap((one) =>
    Object.values((one.toJS() as { spec: { names: Record<string, string[]> } }).spec.names).flat(),
  )
  // An installed definition keeps its objects only under the same plural.
  expect(names).toContain('quotas')
  expect(names.filter((name) => TAKEN.includes(name))).toEqual([])
})
