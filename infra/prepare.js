// Builds the console for `npm ci` in a checkout, and the whole package when npm installs it from a
// git URL. npm then clones the repository, installs its dependencies and runs `prepare` on behalf
// of the dependent project. The script builds nothing if the development dependencies are omitted.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const caller = process.env.INIT_CWD ?? root
const hasCompiler = existsSync(resolve(root, 'node_modules/typescript'))
if (hasCompiler && resolve(caller) !== resolve(root)) {
  execFileSync('npm', ['run', '--silent', 'build'], { cwd: root, stdio: 'inherit' })
} else if (hasCompiler) {
  // A broker runs without the console, so a failure must not undo the installation.
  spawnSync('npm', ['run', '--silent', 'console'], { cwd: root, stdio: 'inherit' })
}
