// The cost of both storage modes, as `topic cost` prints it.
import type { JSX } from 'preact'
import type { ModeCost, TopicCost } from '../../../src/ports/admin/topics.ts'
import { MODE_ASSUMPTIONS, modeRows, verdictOf } from '../../../src/tier/cost/modes.ts'
import { url } from '../app/api.ts'
import { POLL_MS, useApi } from '../app/hooks.ts'
import { Loaded, Notice, Section, Stat, Stats, Table, type Column } from '../ui/index.ts'
import { formatBytes, formatDollars } from '../ui/index.ts'

const amount = (id: keyof ModeCost, label: string): Column<ModeCost> => ({
  id,
  label,
  numeric: true,
  optional: id !== 'total',
  cell: (row) => formatDollars(row[id] ?? 0),
})

const COLUMNS: readonly Column<ModeCost & { readonly mode: string }>[] = [
  { id: 'mode', label: 'Mode', grow: true, cell: ({ mode }) => mode },
  amount('network', 'Between zones'),
  amount('puts', 'Writes'),
  amount('gets', 'Reads'),
  amount('packs', 'Stored packs'),
  amount('total', 'Per month'),
]

/** A comparison with its verdict. `prices` names the price list. */
export function Modes({ modes, prices }: Pick<TopicCost, 'modes' | 'prices'>): JSX.Element {
  return (
    <Section
      title="Storage modes"
      description={`List prices of ${prices}. ${MODE_ASSUMPTIONS.join(' ')}`}
    >
      <Notice tone={modes.bucket.total > modes.disk.total ? 'warn' : 'info'}>
        {verdictOf(modes)}
      </Notice>
      <Table
        label="Storage modes"
        prefix="modes-"
        columns={COLUMNS}
        rows={modeRows(modes)}
        rowKey={({ mode }) => mode}
      />
    </Section>
  )
}

/** The view at `#/topics/{topic}/cost`. */
export function TopicCostView({ name }: { readonly name: string }): JSX.Element {
  const cost = useApi<TopicCost>(url`/v1/admin/topics/${name}/cost`, { everyMs: 3 * POLL_MS })
  return (
    <Loaded resource={cost}>
      {({ mode, produceRate, batchRate, zones, warnings, modes, prices }) => (
        <>
          {warnings.length > 0 && <Notice tone="warn">{warnings.join(' ')}</Notice>}
          <Stats>
            <Stat label="Storage mode" value={mode} />
            <Stat
              label="Produced"
              value={`${formatBytes(produceRate)}/s`}
              hint="Over five minutes"
            />
            <Stat label="Batches" value={`${batchRate.toFixed(1)}/s`} />
            <Stat label="Zones" value={String(zones)} />
          </Stats>
          <Modes modes={modes} prices={prices} />
        </>
      )}
    </Loaded>
  )
}
