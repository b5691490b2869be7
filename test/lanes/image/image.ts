// Builds the image with buildah and mounts it. The storage is a tmpfs that ends with the lane.
import { execFile } from 'node:child_process'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { must } from '../../../src/base/assert.ts'

/** A mounted image and its OCI configuration. */
export interface Image {
  readonly root: string
  readonly User: string
  readonly WorkingDir: string
  readonly Entrypoint: readonly string[]
  readonly Cmd: readonly string[]
}

/** Runs a program and returns its output. A failure throws with the program's error output. */
export const run = async (program: string, ...args: string[]): Promise<string> =>
  (await promisify(execFile)(program, args, { maxBuffer: 1 << 26 })).stdout.trim()

/** Returns a variable that the lane's script exports. */
export const exported = (name: string): string => must(process.env[name], 'run.sh exports it')

/** Reports a check that has passed. */
export const ok = (name: string): void =>
  console.log(`ok    ${name} (at ${Math.round(process.uptime())} s)`)

/** Runs buildah on the lane's storage. */
export const buildah = (...args: string[]): Promise<string> =>
  run(
    'buildah',
    '--root=/run/images',
    '--runroot=/run/buildah',
    '--storage-driver=overlay',
    ...args,
  )

/** Builds the Dockerfile with a release folder as its context. */
export const build = (context: string): Promise<string> =>
  buildah(
    ...['build', '--isolation=chroot', '--pull-never', '--build-arg=BASE=localhost/base'],
    ...['--tag=stratalog', '--file=infra/docker/Dockerfile', context],
  )

/** Builds the base and the image. The container `stratalog` holds the mount. */
export async function buildImage(): Promise<Image> {
  const base = await buildah('from', 'scratch')
  const root = await buildah('mount', base)
  // The official slim image lacks these too, including the public CAs.
  const omitted = 'var/lib/apt var/cache usr/share/doc usr/share/locale usr/share/man etc/ssl'
  await run('sh', '-ec', `cp -a "$LANE_DEBIAN/." "$0"; cd "$0"; rm -r ${omitted}`, root)
  await buildah('commit', '--rm', base, 'base')
  await build(dirname(exported('LANE_ARCHIVE')))
  const { config } = JSON.parse(await buildah('inspect', '--type=image', 'stratalog')).OCIv1
  await buildah('from', '--pull-never', '--name=stratalog', 'stratalog')
  return { ...config, root: await buildah('mount', 'stratalog') }
}
