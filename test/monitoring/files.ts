// Reads the alerts and dashboards of infra/monitoring, for the tests and for the `alerts` lane.
import { readdirSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parse } from 'yaml'

/** The root of the repository. */
export const ROOT: string = resolve(import.meta.dirname, '../..')

/** Reads a file of the repository. */
export const read = (path: string): string => readFileSync(resolve(ROOT, path), 'utf8')

/** A Prometheus alerting rule. */
export interface Alert {
  readonly alert: string
  readonly expr: string
  readonly labels: { readonly severity: string }
  readonly annotations: { readonly summary: string; readonly runbook: string }
}

interface Dashboard {
  readonly title: string
  readonly templating: { readonly list: readonly Record<'name' | 'type' | 'query', string>[] }
  readonly panels: readonly {
    readonly title: string
    readonly targets: readonly { readonly expr: string; readonly legendFormat?: string }[]
  }[]
}

/** A PromQL expression, and the labels of its result that are shown. */
export interface Query {
  readonly name: string
  readonly expr: string
  readonly shown: readonly string[]
}

/** Returns the first group of every match. */
export const captures = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, first = '']) => first)

/** All alerts, in the order of the file. */
export const ALERTS: readonly Alert[] = (
  parse(read('infra/monitoring/alerts.yaml')) as { groups: { rules: Alert[] }[] }
).groups.flatMap(({ rules }) => rules)

/** The queries of all alerts. */
export const ALERT_QUERIES: readonly Query[] = ALERTS.map(({ alert, expr, annotations }) => ({
  name: alert,
  expr,
  shown: captures(annotations.summary, /\$labels\.(\w+)/g),
}))

/** The queries of all panels and menus, for the cluster `main` and with All in the other menus. */
export const DASHBOARD_QUERIES: readonly Query[] = readdirSync(
  resolve(ROOT, 'infra/monitoring/dashboards'),
).flatMap((file) => queriesOf(JSON.parse(read(`infra/monitoring/dashboards/${file}`)) as Dashboard))

function queriesOf({ title, templating, panels }: Dashboard): Query[] {
  const menus = templating.list.filter(({ type }) => type === 'query')
  const valueOf = (_: string, variable: string): string => {
    if (variable === '__rate_interval') return '1m'
    if (!menus.some(({ name }) => name === variable)) throw new Error(`${title} lacks $${variable}`)
    return variable === 'cluster' ? 'main' : '.*'
  }
  const query = (name: string, expr: string, shown: readonly string[]): Query => ({
    name: `${title}: ${name}`,
    expr: expr.replace(/\$(\w+)/g, valueOf),
    shown,
  })
  return [
    ...menus.map((menu) => {
      const [, expr = '', label = ''] = /^label_values\((.*), (\w+)\)$/.exec(menu.query) ?? []
      return query(menu.name, expr, [label])
    }),
    ...panels.flatMap((panel) =>
      panel.targets.map(({ expr, legendFormat = '' }) =>
        query(panel.title, expr, captures(legendFormat, /\{\{(\w+)\}\}/g)),
      ),
    ),
  ]
}
