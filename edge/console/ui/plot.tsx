// A small plot of values over time, drawn by uPlot. Its legend shows the latest values, or those
// under the pointer, so the figures are also there as text.
import type { JSX } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import UPlot from 'uplot'
import { formatCompact, formatTime } from './format.ts'

const COLOURS = 5
const LABEL_HALF_PX = 22
const SPAN_MS_MIN = 60_000

/** One line. A null value is a gap. */
export interface Series {
  readonly label: string
  readonly values: readonly (number | null)[]
}

/** The properties of a plot. */
export interface PlotProps {
  readonly title: string
  /** Unix ms, ascending, one for each value. */
  readonly timesMs: readonly number[]
  readonly series: readonly Series[]
  readonly format?: (value: number | null) => string
  /** Puts the ticks at powers of two, as sizes need. */
  readonly binary?: boolean
  readonly height?: number
}

/** A plot that fills the width of its parent. Put it in a Card. */
export function Plot(props: PlotProps): JSX.Element {
  const { title, timesMs, series, format = formatCompact, height = 120 } = props
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<UPlot>(null)
  const [pointed, setPointed] = useState<number | null>(null)
  const data = [timesMs, ...series.map(({ values }) => values)] as UPlot.AlignedData
  useLayoutEffect(() => {
    const element = box.current
    if (element === null) return undefined
    const made = new UPlot(optionsOf(props, element, height, setPointed), data, element)
    plot.current = made
    const sizes = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height }))
    sizes.observe(element)
    const scheme = matchMedia('(prefers-color-scheme: dark)')
    scheme.onchange = () => made.redraw()
    return () => {
      scheme.onchange = null
      sizes.disconnect()
      made.destroy()
    }
  }, [series.length, height])
  useEffect(() => plot.current?.setData(data), [timesMs, series])
  return (
    <figure class="plot">
      <figcaption>
        <b>{title}</b>
        {pointed !== null && <span class="quiet">{formatTime(timesMs[pointed]).slice(11)}</span>}
      </figcaption>
      <div class="plot-legend">
        {series.map(({ label, values }, index) => (
          <span class={`series-${index % COLOURS}`}>
            {label} <b>{format(values.at(pointed ?? -1) ?? null)}</b>
          </span>
        ))}
      </div>
      <div ref={box} class="plot-box" style={{ height: `${height}px` }} aria-hidden="true" />
    </figure>
  )
}

function optionsOf(
  { series, format = formatCompact, binary = false }: PlotProps,
  element: HTMLElement,
  height: number,
  onPoint: (index: number | null) => void,
): UPlot.Options {
  // A canvas knows no custom properties, so the element resolves them at each drawing.
  const colour = (value: string) => (): string => {
    element.style.color = value
    return getComputedStyle(element).color
  }
  const axis = {
    stroke: colour('var(--quiet)'),
    font: `11px ${getComputedStyle(element).fontFamily}`,
    ticks: { show: false },
  }
  // A label at the right edge would be cut off.
  const clock = (plot: UPlot, ticks: number[], _axis: number, _space: number, stepMs: number) =>
    ticks.map((ms) =>
      plot.valToPos(ms, 'x') > plot.bbox.width / UPlot.pxRatio - LABEL_HALF_PX
        ? null
        : formatTime(ms).slice(11, stepMs < 60_000 ? 19 : 16),
    )
  return {
    width: element.clientWidth,
    height,
    ms: 1,
    padding: [8, 4, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { size: 6 } },
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)] },
    scales: {
      x: { range: timeRange },
      y: { range: (_, _min, max) => [0, max > 0 ? max * 1.1 : 1] },
    },
    axes: [
      { ...axis, size: 22, gap: 4, space: 80, grid: { show: false }, values: clock },
      {
        ...axis,
        size: (_, labels: string[] | null) =>
          12 + 6.5 * Math.max(2, ...(labels ?? []).map(({ length }) => length)),
        space: 28,
        grid: { stroke: colour('var(--line-soft)'), width: 1 },
        values: (_, ticks) => ticks.map(format),
        ...(binary && { incrs: Array.from({ length: 53 }, (_, power) => 2 ** power) }),
      },
    ],
    series: [
      {},
      ...series.map((_, index) => ({
        stroke: colour(`var(--series-${index % COLOURS})`),
        ...(index === 0 && { fill: colour('var(--series-fill)') }),
        width: 1.5,
        points: { show: false, size: 4, space: 0, filter: lonePoints },
      })),
    ],
  }
}

/** The axis ends at the last value. uPlot would extend it into the future after a single one. */
function timeRange({ data: [timesMs] }: UPlot): UPlot.Range.MinMax {
  const toMs = timesMs[timesMs.length - 1] ?? Date.now()
  return [Math.min(timesMs[0] ?? toMs, toMs - SPAN_MS_MIN), toMs]
}

/** A value between two gaps has no line, so it is drawn as a point. */
const lonePoints = ({ data }: UPlot, series: number): number[] =>
  Array.from(data[series] ?? []).flatMap((value, at, all) =>
    value !== null && (all[at - 1] ?? all[at + 1] ?? null) === null ? [at] : [],
  )
