// Lays out text in columns two spaces apart. Widths are terminal widths: zero for combining
// characters, two for East Asian wide characters and emoji. Layout time is linear in the number of
// cells.

/** The title and alignment of a column. */
export interface Column {
  readonly title: string
  readonly align: 'left' | 'right'
}

const GAP = '  '
const PLAIN = /^[\x20-\x7e]*$/
/** Code point ranges of double-width characters. */
const WIDE_RANGES = [
  String.raw`\u1100-\u115f\u2e80-\u303e\u3041-\u4dbf\u4e00-\ua4cf\ua960-\ua97f`,
  String.raw`\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6`,
  String.raw`\u{20000}-\u{3fffd}`,
]
const WIDE = new RegExp(String.raw`[${WIDE_RANGES.join('')}\p{Emoji_Presentation}]`, 'u')
const INVISIBLE = /\p{M}|\p{Cc}|\p{Cf}/u

/** Returns the display width of one line, in terminal columns. */
export function widthOf(text: string): number {
  if (PLAIN.test(text)) return text.length
  let width = 0
  for (const character of text) {
    if (!INVISIBLE.test(character)) width += WIDE.test(character) ? 2 : 1
  }
  return width
}

/**
 * Returns the lines of a table, header first. `decorate` styles each title. Cells are in column
 * order and may span several lines.
 */
export function tableLines(
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
  decorate: (title: string) => string = String,
): readonly string[] {
  const widths = columns.map(({ title }) => widthOf(title))
  const lines: (readonly string[])[] = []
  for (const row of rows) {
    if (row.some((cell) => cell.includes('\n'))) lines.push(...splitRow(row))
    else lines.push(row)
  }
  for (const line of lines) {
    for (let i = 0; i < widths.length; i++) {
      widths[i] = Math.max(widths[i] ?? 0, widthOf(line[i] ?? ''))
    }
  }
  const join = (cells: readonly string[], style: (text: string) => string): string =>
    columns
      .map(({ align }, i) => {
        const text = cells[i] ?? ''
        const padding = ' '.repeat((widths[i] ?? 0) - widthOf(text))
        return align === 'right' ? padding + style(text) : style(text) + padding
      })
      .join(GAP)
      .trimEnd()
  return [
    join(
      columns.map(({ title }) => title),
      decorate,
    ),
    ...lines.map((line) => join(line, String)),
  ]
}

/** Splits a row with multi-line cells into single-line rows. */
function splitRow(row: readonly string[]): readonly (readonly string[])[] {
  const cells = row.map((cell) => cell.split('\n'))
  const height = Math.max(...cells.map((lines) => lines.length))
  return Array.from({ length: height }, (_, i) => cells.map((lines) => lines[i] ?? ''))
}
