// Stands in for a container engine and its DNS. A container is the first process of its namespaces,
// with the given image, user, environment and mounts. Resource limits and seccomp
// profiles are not applied.
import { spawn } from 'node:child_process'
import { mkdtempSync, openSync, statSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { commandLine } from '../../../src/manage/shell.ts'
import { addressOf, onHost } from '../cluster/network.ts'
import { type Image, run } from './image.ts'

const HOSTS = '/run/hosts'
const HOSTS_BYTES = 4096

/** A file or folder of the lane, and its path in a container. */
export interface Mount {
  readonly source: string
  readonly target: string
  readonly isReadOnly: boolean
}

/** The description of a container. `host` is a host of network.ts. */
export interface ContainerSpec {
  readonly image: Pick<Image, 'root' | 'User' | 'WorkingDir'>
  readonly host: number
  readonly hostname: string
  readonly command: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly mounts: readonly Mount[]
  readonly isReadOnly: boolean
  readonly log: string
}

/** A started container. */
export interface Container {
  readonly exited: Promise<number | null>
  exec(...command: string[]): Promise<string>
  signal(name: NodeJS.Signals): void
}

/** Starts a container. */
export function startContainer(spec: ContainerSpec): Container {
  const { image, host } = spec
  const scratch = mkdtempSync('/run/container-')
  const root = `${scratch}/merged`
  const [uid, gid] = image.User.split(':')
  const env = { PATH: '/usr/local/bin:/usr/bin', AWS_EC2_METADATA_DISABLED: 'true', ...spec.env }
  const enter = [
    ...['env', '-i', ...Object.entries(env).map((pair) => pair.join('='))],
    ...['unshare', `--root=${root}`, `--wd=${image.WorkingDir}`, `-S${uid}`, `-G${gid}`],
  ]
  const mounts = [
    ...['/dev/null', '/dev/urandom', '/etc/hosts'].map((path) => ({
      source: path,
      target: path,
      isReadOnly: true,
    })),
    ...spec.mounts,
  ]
  const layers = `lowerdir=${image.root},upperdir=${scratch}/upper,workdir=${scratch}/work`
  const script = [
    ['hostname', spec.hostname],
    ['mkdir', root, `${scratch}/upper`, `${scratch}/work`],
    ['mount', '-t', 'overlay', '-o', layers, 'overlay', root],
    ['mount', '-t', 'proc', 'proc', `${root}/proc`],
    ...mounts.flatMap(({ source, target, isReadOnly }) => [
      ['mkdir', '-p', root + (statSync(source).isDirectory() ? target : dirname(target))],
      ['touch', root + target],
      ['mount', '-o', isReadOnly ? 'bind,ro' : 'bind', source, root + target],
    ]),
    ...(spec.isReadOnly ? [['mount', '-o', 'remount,bind,ro', root]] : []),
    ['exec', ...enter, ...spec.command],
  ]
    .map((words) => commandLine(...words))
    .join('\n')
  const log = openSync(spec.log, 'a')
  const isolate = ['unshare', '--mount', '--uts', '--pid', '--fork']
  const child = spawn('env', [...onHost(host), ...isolate, 'sh', '-ec', script], {
    stdio: ['ignore', log, log],
  })
  const pid = async (): Promise<string> => run('pgrep', '--parent', String(child.pid))
  return {
    exited: new Promise((resolve) => child.on('exit', resolve)),
    exec: async (...command) =>
      run('nsenter', '-t', await pid(), '-m', '-n', '-p', ...enter, ...command),
    signal: (name) =>
      void pid()
        .then((id) => process.kill(Number(id), name))
        .catch(() => null),
  }
}

/** Replaces all DNS names. The file keeps its size, so a reader never finds it empty. */
export function publishNames(names: Iterable<readonly [name: string, host: number]>): void {
  const lines = Array.from(names, ([name, host]) => `${addressOf(host)} ${name}\n`)
  writeFileSync(HOSTS, `127.0.0.1 localhost\n${lines.join('')}`.padEnd(HOSTS_BYTES), { flag: 'r+' })
}

/** Makes the lane and its containers resolve the published names. */
export async function startDns(): Promise<void> {
  writeFileSync(HOSTS, '')
  publishNames([])
  await run('mount', '--bind', HOSTS, '/etc/hosts')
}

/** Disconnects a host, so that packets to its address vanish. */
export const unplug = (host: number): Promise<string> =>
  run('ip', 'link', 'set', `port${host}`, 'down')

/** Adapts `attempt` to `until`, which then repeats it while it throws. */
export const succeeds = (attempt: () => Promise<unknown>) => (): Promise<unknown[]> =>
  attempt().then(
    () => [],
    (error: unknown) => pause(300, [error]),
  )
