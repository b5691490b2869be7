// Parses the fenced blocks of a Markdown file. In an info string, `run` marks an executable example
// and `background` one that keeps running. A `text output` block holds the expected output of the
// preceding example.

/** One fenced block. */
export interface Block {
  readonly language: string
  readonly words: readonly string[]
  readonly text: string
  /** 1-based line of the opening fence. */
  readonly line: number
}

/** An example and its expected output, if any. */
export interface Example {
  readonly block: Block
  readonly output: string | null
}

/** All fenced blocks in order. */
export function fencedBlocks(markdown: string): Block[] {
  const blocks: Block[] = []
  let open: { readonly info: string; readonly line: number; readonly lines: string[] } | null = null
  markdown.split('\n').forEach((text, index) => {
    const fence = /^```(.*)$/.exec(text)
    if (fence === null) {
      open?.lines.push(text)
    } else if (open === null) {
      open = { info: fence[1] ?? '', line: index + 1, lines: [] }
    } else {
      const [language = '', ...words] = open.info.split(/\s+/)
      blocks.push({ language, words, text: `${open.lines.join('\n')}\n`, line: open.line })
      open = null
    }
  })
  if (open !== null) throw new Error('a fenced block is not closed')
  return blocks
}

/** The blocks marked `run`, each with its stated output. */
export function examples(markdown: string): Example[] {
  const blocks = fencedBlocks(markdown)
  return blocks.flatMap((block, index) => {
    if (!block.words.includes('run')) return []
    const next = blocks[index + 1]
    const stated = next?.words.includes('output') === true
    return [{ block, output: stated ? next.text : null }]
  })
}
