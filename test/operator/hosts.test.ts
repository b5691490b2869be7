// A broker at another address than that of its pod counts as foreign, and is never removed. The
// operator must therefore expect exactly the address that the chart advertises.
import { readFileSync } from 'node:fs'
import { afterEach, expect, test, vi } from 'vitest'
import { observeHealth } from '../../infra/operator/cluster/brokers.ts'
import { Objects } from '../../infra/operator/cluster/objects.ts'
import { clusterPass } from '../../infra/operator/cluster/reconcile.ts'
import { Session, type Connection } from '../../infra/operator/cluster/session.ts'
import { STRATALOG } from '../../infra/operator/cluster/spec.ts'
import { Kube, type Settings } from '../../infra/operator/kube.ts'
import { MemoryApi } from './memory-api.ts'

vi.mock('../../infra/operator/cluster/brokers.ts')
vi.setConfig({ testTimeout: 120_000 })
afterEach(() => vi.restoreAllMocks())

const template = (name: string): string =>
  readFileSync(`infra/helm/stratalog/templates/${name}`, 'utf8')

test('the operator expects each broker at the address that the chart gives its pod', async () => {
  expect(template('_helpers.tpl')).toContain(
    '\n{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}\n',
  )
  expect(template('brokers.yaml')).toContain('$host := printf "$(POD_NAME).%s" $domain')
  expect(template('brokers.yaml')).toContain("INTERNAL_ADVERTISED, value: '{{ $host }}:")

  vi.spyOn(console, 'log').mockReturnValue()
  vi.spyOn(Objects.prototype, 'writes').mockResolvedValue([])
  vi.spyOn(Session.prototype, 'use').mockImplementation((_, __, work) => work({} as Connection))
  vi.mocked(observeHealth).mockRejectedValue(new Error('unreachable'))
  const kube = new Kube(new MemoryApi(), 'shop')
  await kube.save({ ...STRATALOG, metadata: { name: 'log' }, spec: { store: 's3://b' } })
  const settings = { clusterDomain: 'test' } as Settings
  await clusterPass({ kube, settings, demandLead: () => null }, 'log')()
  const hostOfPod = vi.mocked(observeHealth).mock.lastCall?.[3]
  expect(hostOfPod?.(4)).toBe('log-4.log.shop.svc.test')
})
