// Rules for line lengths, opening comments, doc comments and banned words.
import ts from 'typescript'
import { isProduction } from './layers.ts'
import { lineOf, problemAt, type Parsed, type SourceFile } from './tree.ts'

const LINE_COLUMNS_MAX = 100

/** Tables written by a generator, or long by nature. */
const isTable = (path: string): boolean => path.startsWith('src/wire/messages/')

const isCode = (path: string): boolean => /\.(tsx?|js|mjs)$/.test(path)

/** Words that may not appear, with what to do instead. */
const BANNED_WORDS: readonly (readonly [RegExp, string])[] = [
  [/\b(TODO|FIXME|XXX|HACK)\b/, 'write the limitation as a sentence in the header'],
  [/@ts-(ignore|nocheck|expect-error)/, 'fix the type instead'],
  [
    /(es|ox)lint-disable(?!-next-line [\w@/-]+(, [\w@/-]+)* -- \S)/,
    'disable one rule on one line, with -- and a reason',
  ],
  [
    /(?<![\w.$}])\/(work|tmp|home|root)\//,
    'no path of one machine; take it from os.tmpdir() or a setting',
  ],
  [/registry\.(npmjs|yarnpkg)\.|pypi\.org|proxy\.golang\.org/, 'no registry hosts in the tree'],
  [/^(<{7}|>{7}|={7})( |$)/, 'a merge conflict was left behind'],
]

/** Files that may contain banned words. */
const WORD_EXEMPT: ReadonlySet<string> = new Set([
  'package-lock.json',
  'LICENSE',
  'test/tidy/text.ts',
  'test/tidy.test.ts',
])

/** Finds banned words. */
export function wordProblems(files: readonly SourceFile[]): string[] {
  const problems: string[] = []
  for (const file of files) {
    if (WORD_EXEMPT.has(file.path)) continue
    file.lines.forEach((line, index) => {
      for (const [pattern, advice] of BANNED_WORDS) {
        const hit = pattern.exec(line)
        if (hit !== null) {
          problems.push(problemAt(file.path, index + 1, `'${hit[0]}' is banned; ${advice}`))
        }
      }
    })
  }
  return problems
}

/** Finds lines that are too wide. */
export function widthProblems(files: readonly SourceFile[]): string[] {
  const problems: string[] = []
  for (const file of files) {
    if (!isCode(file.path) || isTable(file.path)) continue
    file.lines.forEach((line, index) => {
      if (line.length <= LINE_COLUMNS_MAX || isUnbreakable(file.path, line)) return
      const what = `${line.length} columns, at most ${LINE_COLUMNS_MAX}; wrap it`
      problems.push(problemAt(file.path, index + 1, what))
    })
  }
  return problems
}

/** Finds files without an opening comment. Test files are exempt. */
export function headerProblems(files: readonly SourceFile[]): string[] {
  const problems: string[] = []
  for (const file of files) {
    if (!isCode(file.path) || isTable(file.path) || file.path.endsWith('.test.ts')) continue
    const start = file.lines[0]?.startsWith('#!') === true ? 1 : 0
    if (file.lines[start]?.startsWith('//') !== true) {
      problems.push(`${file.path}: open with a // comment that states the file's purpose`)
    }
  }
  return problems
}

/** Default exports, `any`, non-null `!`, inheritance outside errors, exports without a doc. */
export function shapeProblems(files: readonly Parsed[]): string[] {
  const problems: string[] = []
  for (const { file, tree } of files) {
    if (/(^|\/)[^/]*config\.(ts|js)$/.test(file.path)) continue
    const report = (node: ts.Node, what: string): void => {
      problems.push(problemAt(file.path, lineOf(tree, node), what))
    }
    const visit = (node: ts.Node): void => {
      if (node.kind === ts.SyntaxKind.AnyKeyword) report(node, '`any` is banned; say what it is')
      else if (ts.isNonNullExpression(node)) report(node, '`!` is banned; use must() or narrow it')
      else if (ts.isClassDeclaration(node)) {
        const parent = node.heritageClauses?.find((h) => h.token === ts.SyntaxKind.ExtendsKeyword)
        if (
          parent !== undefined &&
          !/Error$/.test(parent.types[0]?.expression.getText(tree) ?? '')
        ) {
          report(node, 'inheritance is for errors only; compose instead')
        }
      }
      ts.forEachChild(node, visit)
    }
    visit(tree)
    for (const statement of tree.statements) {
      if (isDefaultExport(statement)) report(statement, 'no default exports; name it')
    }
    if (isProduction(file.path) && !isTable(file.path)) problems.push(...docProblems(file, tree))
  }
  return problems
}

function isDefaultExport(statement: ts.Statement): boolean {
  return ts.isExportAssignment(statement) || hasModifier(statement, ts.SyntaxKind.DefaultKeyword)
}

function hasModifier(node: ts.Node, kind: ts.SyntaxKind): boolean {
  return ts.canHaveModifiers(node) && ts.getModifiers(node)?.some((m) => m.kind === kind) === true
}

/** A run of one-line constants may share the comment above its first. */
function docProblems(file: SourceFile, tree: ts.SourceFile): string[] {
  const problems: string[] = []
  let previousDocumentedLine = -1
  for (const statement of tree.statements) {
    if (!hasModifier(statement, ts.SyntaxKind.ExportKeyword)) continue
    const line = lineOf(tree, statement)
    const last = tree.getLineAndCharacterOfPosition(statement.getEnd()).line + 1
    const documented = ts.getJSDocCommentsAndTags(statement).length > 0
    const inRun = ts.isVariableStatement(statement) && line === previousDocumentedLine + 1
    if (documented || inRun) previousDocumentedLine = last
    else {
      const what = 'an export needs a doc comment: units, ranges, who owns bytes, what it throws'
      problems.push(problemAt(file.path, line, what))
    }
  }
  return problems
}

/** Whether a line holds a long URL or a test title, which the formatter cannot wrap. */
const isUnbreakable = (path: string, line: string): boolean =>
  /https?:\/\/\S{60}/.test(line) ||
  /^import (type )?(\{ \w+ \}|\* as \w+) from '\S+'$/.test(line) ||
  (path.startsWith('test/') && /^\s*(test|it|describe)(\.\w+)*\(['"`]/.test(line))

/** The files that read the pages of a store's listing. The doctor tests the paging itself. */
const PAGERS = ['src/tier/bucket/bulk-operations.ts', 'src/tier/doctor/context.ts']

/** Calls of a store's `list` outside the pagers. A store that wraps another may pass one on. */
export function pageProblems(files: readonly Parsed[]): string[] {
  const problems: string[] = []
  for (const { file, tree } of files) {
    if (!/^(src|edge)\//.test(file.path) || PAGERS.includes(file.path)) continue
    const visit = (node: ts.Node): void => {
      const isMember = ts.isMethodDeclaration(node) || ts.isPropertyAssignment(node)
      if (isMember && node.name.getText(tree) === 'list') return
      if (ts.isCallExpression(node) && node.expression.getText(tree).endsWith('.list')) {
        const isStore = /store\.list\(|\.list\(\s*{[^]*\b(prefix|limit)\b/i.test(node.getText(tree))
        const advice = 'a page may be empty; use listAll() or firstObjects()'
        if (isStore) problems.push(problemAt(file.path, lineOf(tree, node), advice))
      }
      ts.forEachChild(node, visit)
    }
    if (file.text.includes('.list(')) visit(tree)
  }
  return problems
}
