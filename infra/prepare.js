// Builds the package when npm installs it from a git URL. npm clones the repository, installs its
// dependencies and runs `prepare` on behalf of the dependent project. The script builds nothing for
// `npm ci` in a checkout, or if the development dependencies are omitted.
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const caller = process.env.INIT_CWD ?? root
const hasCompiler = existsSync(resolve(root, 'node_modules/typescript'))
if (hasCompiler && resolve(caller) !== resolve(root)) {
  execFileSync('npm', ['run', '--silent', 'build'], { cwd: root, stdio: 'inherit' })
}
