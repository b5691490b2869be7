// Keeps background work on the one loop of src/flow. A hand-written loop is a method that sets a
// timer, and calls itself from that timer once some promise has settled.
import ts from 'typescript'
import { lineOf, problemAt, type Parsed } from './tree.ts'

/** These may not import src/flow. */
const OUTSIDE = /^src\/(platform|client|process)\//

/** Finds the methods that schedule themselves again after asynchronous work. */
export function loopProblems(files: readonly Parsed[]): string[] {
  const problems: string[] = []
  for (const { file, tree } of files) {
    if (!file.path.startsWith('src/') || OUTSIDE.test(file.path)) continue
    /** `callees` has the names of the calls around `node`, within the method `self`. */
    const visit = (node: ts.Node, self: string, callees: readonly string[]): void => {
      if (ts.isMethodDeclaration(node)) {
        self = `this.${node.name.getText(tree)}`
        const isAsync = node.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.AsyncKeyword)
        callees = isAsync === true ? ['then'] : []
      } else if (ts.isCallExpression(node) && ts.isPropertyAccessExpression(node.expression)) {
        const isLater = callees.includes('then') || callees.includes('finally')
        if (isLater && callees.includes('after') && node.expression.getText(tree) === self)
          problems.push(problemAt(file.path, lineOf(tree, node), 'use Loop of src/flow/loop.ts'))
        callees = [...callees, node.expression.name.text]
      }
      ts.forEachChild(node, (child) => visit(child, self, callees))
    }
    if (file.text.includes('.after(')) visit(tree, '', [])
  }
  return problems
}
