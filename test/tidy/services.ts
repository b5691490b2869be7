// The shape of a service. All have the same parts, each program lists them in one file, and the
// rest of the broker stays away from their insides.
import { problemAt, type Parsed } from './tree.ts'

const PARTS = ['declaration.ts', 'core', 'broker', 'commands']
/** Its settings and routes, the types that lower layers share with it, and the roots of threads. */
const OPTIONAL_PARTS = /^(settings\.ts|routes|ports|(\w+-)?thread\.ts)$/

/** The file of each program that lists the services, and the part that it imports. */
const LISTS = {
  'src/broker/assembly/wiring.ts': 'declaration.ts',
  'src/config/': 'settings.ts',
  'edge/gateway.ts': 'routes/',
  'src/cli/': 'commands/',
}

/** The places in src/broker that join several services. A new service needs none of them. */
const JOINTS = [
  'assembly/wiring.ts',
  'options.ts',
  // One Admin, one Upstream and one FindCoordinator cover groups, queues and transactions.
  ...['admin/actor.ts', 'admin/admin.ts', 'admin/settings.ts', 'upstream/'],
  ...['http-admin/call.ts', 'http-admin/service.ts', 'telemetry/state-gauges.ts'],
  ...['handlers/shared/api.ts', 'handlers/10-find-coordinator.ts'],
  // A snapshot holds the state of several services.
  'tier/',
].map((path) => `src/broker/${path}`)

/** Finds misshapen or unlisted services, and the broker's imports of their insides. */
export function serviceProblems(files: readonly Parsed[]): string[] {
  const problems: string[] = []
  const paths = files.map(({ file }) => file.path.split('/'))
  const services = Map.groupBy(
    paths.filter(([first, second]) => first === 'src' && second === 'services'),
    (path) => path.slice(0, 3).join('/'),
  )
  for (const [folder, own] of services) {
    const parts = new Set(own.map(([, , , part = '']) => part))
    for (const part of PARTS) if (!parts.delete(part)) problems.push(`${folder} lacks ${part}`)
    for (const part of parts) {
      if (!OPTIONAL_PARTS.test(part)) problems.push(`${folder}/${part} is no part of a service`)
    }
    const routes = own.flatMap(([, , , part, name]) => (part === 'routes' ? [name] : []))
    const isAdminOnly = routes.join() === 'admin.ts'
    for (const [usual, part] of Object.entries(LISTS)) {
      if (!own.some((path) => path.join('/').startsWith(`${folder}/${part}`))) continue
      const list = part === 'routes/' && isAdminOnly ? 'edge/admin/routes.ts' : usual
      const imports = files.flatMap((each) => (each.file.path.startsWith(list) ? each.imports : []))
      if (imports.some(({ target }) => target?.startsWith(`${folder}/${part}`))) continue
      problems.push(`${list} does not list ${folder}/${part}`)
    }
  }
  for (const { file, imports } of files) {
    if (!file.path.startsWith('src/broker/')) continue
    if (JOINTS.some((joint) => file.path.startsWith(joint))) continue
    for (const { target, line } of imports) {
      if (!/^src\/services\/\w+\/(?!ports\/)/.test(target ?? '')) continue
      problems.push(problemAt(file.path, line, 'move this code to the service, or use its port'))
    }
  }
  return problems
}
