// Stands in for the network plugin. It enforces the ingress rules of NetworkPolicies with iptables,
// for pod selectors and address blocks.
import { execFileSync } from 'node:child_process'
import { addressOf, onHost } from '../cluster/network.ts'
import { api, NAMESPACE, NODE_ADDRESS } from './control-plane.ts'
import type { Pod } from './pod.ts'

interface Selector {
  readonly matchLabels?: Record<string, string>
}

interface Rule {
  readonly ports: { port: number }[]
  readonly from?: ({ podSelector: Selector } | { ipBlock: { cidr: string } })[]
}

interface Policy {
  readonly spec: { podSelector: Selector; ingress?: Rule[] }
}

interface Placed {
  readonly pod: Pod
  readonly host: number
}

const applied = new Map<number, string>()

const selects = ({ matchLabels = {} }: Selector, { metadata }: Pod): boolean =>
  Object.entries(matchLabels).every(([name, value]) => metadata.labels[name] === value)

function sourcesOf({ from = [] }: Rule, pods: readonly Placed[]): string[] {
  if (from.length === 0) return ['0.0.0.0/0']
  return from.flatMap((peer) =>
    'ipBlock' in peer
      ? peer.ipBlock.cidr
      : pods.filter(({ pod }) => selects(peer.podSelector, pod)).map(({ host }) => addressOf(host)),
  )
}

/** Brings the firewall of each pod up to date. */
export async function enforcePolicies(pods: readonly Placed[]): Promise<void> {
  const path = `/apis/networking.k8s.io/v1/${NAMESPACE}/networkpolicies`
  const { items } = await api<{ items: Policy[] }>('GET', path)
  for (const { pod, host } of pods) {
    const own = items.filter(({ spec }) => selects(spec.podSelector, pod))
    if (own.length === 0 && !applied.has(host)) continue
    const rules = own.flatMap(({ spec }) => spec.ingress ?? [])
    const admitted = rules.flatMap((rule) =>
      sourcesOf(rule, pods).flatMap((source) =>
        rule.ports.map(({ port }) => `-s ${source} -p tcp --dport ${port}`),
      ),
    )
    const always = ['-i lo', `-s ${NODE_ADDRESS}`, '-m conntrack --ctstate ESTABLISHED']
    const input = [
      '*filter',
      `:INPUT ${own.length > 0 ? 'DROP' : 'ACCEPT'}`,
      ...[...always, ...admitted].map((match) => `-A INPUT ${match} -j ACCEPT`),
      'COMMIT\n',
    ].join('\n')
    if (applied.get(host) === input) continue
    execFileSync('env', [...onHost(host), 'iptables-restore'], { input })
    applied.set(host, input)
  }
}
