// Draws the samples of a run as an SVG file, with one panel for each quantity.
import { summarize, type Sample } from './levels.ts'

const STEPS = 40
const COLUMNS = 2
const [WIDTH, HEIGHT, LEFT, TOP, RIGHT, BOTTOM] = [440, 170, 44, 26, 92, 26]
const COLOURS = ['#0072b2', '#d55e00', '#009e73', '#cc79a7', '#e69f00', '#56b4e9']

/** Returns the plot of a run that lasted `minutes`. */
export function plot(samples: readonly Sample[], minutes: number): string {
  const groups = Map.groupBy(samples, ({ minute }) => Math.floor((STEPS * minute) / minutes))
  const steps = Array.from({ length: STEPS }, (_, at) => summarize(groups.get(at) ?? []))
  const quantities = Object.entries(summarize(samples))
  const panels = quantities.map(([quantity, subjects], index) => {
    const top = Math.max(1, ...steps.flatMap((step) => Object.values(step[quantity] ?? {})))
    const x = (at: number): number => Math.round(LEFT + ((WIDTH - LEFT - RIGHT) * at) / STEPS)
    const y = (value: number): number =>
      Math.round(TOP + (HEIGHT - TOP - BOTTOM) * (1 - value / top))
    const lines = Object.keys(subjects).map((subject, order) => {
      const points = steps.flatMap((step, at) => {
        const value = step[quantity]?.[subject]
        return value === undefined ? [] : [`${x(at + 0.5)},${y(value)}`]
      })
      const colour = COLOURS[order % COLOURS.length]
      return `<polyline points="${points.join(' ')}" fill="none" stroke="${colour}"/>
<text x="${x(STEPS) + 6}" y="${TOP + 10 + 14 * order}" fill="${colour}">${subject}</text>`
    })
    const place = `${(index % COLUMNS) * WIDTH},${Math.floor(index / COLUMNS) * HEIGHT}`
    return `<g transform="translate(${place})">
<text x="${LEFT}" y="16" font-weight="bold">${quantity}</text>
<path d="M${x(0)},${y(top)}V${y(0)}H${x(STEPS)}" fill="none" stroke="#888"/>
<g text-anchor="end"><text x="${LEFT - 4}" y="${y(top) + 8}">${Math.round(top)}</text>
<text x="${LEFT - 4}" y="${y(0)}">0</text>
<text x="${x(STEPS)}" y="${y(0) + 14}">${minutes} min</text></g>
${lines.join('\n')}
</g>`
  })
  const size = `width="${COLUMNS * WIDTH}" height="${Math.ceil(panels.length / COLUMNS) * HEIGHT}"`
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="sans-serif" font-size="11">
<rect ${size} fill="#fff"/>
${panels.join('\n')}
</svg>
`
}
