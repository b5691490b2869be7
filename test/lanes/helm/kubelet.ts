// Stands in for the kubelet and the cluster's DNS. It runs scheduled pods, reports their readiness,
// and stops deleted ones after their hook. Each pod gets a new address, which DNS learns late. A
// container that exits by itself fails the lane, and one with an unknown image stays pending.
import assert from 'node:assert/strict'
import * as http from 'node:http'
import * as https from 'node:https'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { must } from '../../../src/base/assert.ts'
import type { Brokers } from '../cluster/brokers.ts'
import { addressOf } from '../cluster/network.ts'
import { type Container, publishNames, startContainer, unplug } from '../image/container.ts'
import type { Image } from '../image/image.ts'
import { api, NAMESPACE, NODE_ADDRESS } from './control-plane.ts'
import type { Pod, PodContainer, Probe } from './pod.ts'
import { ASSIGNED_ID, createVolumes, environmentOf, expand } from './pod.ts'
import { enforcePolicies } from './policy.ts'

const IMAGE = 'stratalog:local'
const POLL_MS = 500
/** A pod that is not ready is probed at every poll, to catch a premature success. */
const READY_PROBE_MS = 5000
const DNS_DELAY_MS = 2000
/** On a busy machine, an init container's request can time out. The kubelet retries too. */
const INIT_TRIES_MAX = 3

interface Endpoints {
  readonly metadata: { name: string }
  readonly subsets?: { addresses?: { ip: string; hostname?: string }[] }[]
}

/** A pod on a node. */
export interface RunningPod {
  pod: Pod
  readonly host: number
  container?: Container
  isReady: boolean
  isSignalled: boolean
}

function passes(host: number, { ports }: PodContainer, probe: Probe | undefined): Promise<boolean> {
  if (probe === undefined) return Promise.resolve(true)
  const { scheme, port: name, path } = probe.httpGet
  const port = must(
    ports?.find((one) => one.name === name),
    'The port exists',
  ).containerPort
  // The kubelet does not verify certificates either.
  const options = { host: addressOf(host), port, path, rejectUnauthorized: false }
  const client = scheme === 'HTTPS' ? https : http
  return new Promise((resolve) => {
    client
      .get({ ...options, localAddress: NODE_ADDRESS }, (response) =>
        resolve(response.resume().statusCode === 200),
      )
      .on('error', () => resolve(false))
  })
}

/** Runs the pods of all nodes. */
export class Kubelet {
  /** The pods by uid. */
  readonly pods: Map<string, RunningPod> = new Map()
  /** Allows containers to exit by themselves. They are not restarted. */
  allowsCrashes = false
  /** Runs between a pod's hook and its SIGTERM. */
  beforeSignal: (name: string) => Promise<unknown> = () => Promise.resolve()
  /** The images that can be pulled, by name. */
  readonly images: Map<string, Image>
  /** Selects the pods whose container starts again after it has ended. */
  restarts: (name: string) => boolean = () => false
  readonly #frame: Brokers
  readonly #seen = new Set<string>()

  constructor(frame: Brokers, image: Image) {
    this.#frame = frame
    this.images = new Map([[IMAGE, image]])
  }

  /** Returns the newest pod whose name has this prefix. */
  find(prefix: string): RunningPod | undefined {
    return [...this.pods.values()].findLast(({ pod }) => pod.metadata.name.startsWith(prefix))
  }

  exec(prefix: string, ...command: string[]): Promise<string> {
    return must(this.find(prefix)?.container, 'The pod runs').exec(...command)
  }

  /** Kills a pod's process. The pod stays down until it is deleted. */
  crash(name: string): void {
    const running = must(this.find(name), 'The pod runs')
    running.isSignalled = true
    running.container?.signal('SIGKILL')
  }

  async run(): Promise<never> {
    for (;;) {
      await pause(POLL_MS)
      for (const pod of (await api<{ items: Pod[] }>('GET', `${NAMESPACE}/pods`)).items) {
        const { uid } = pod.metadata
        const running = this.pods.get(uid)
        if (running !== undefined) running.pod = pod
        if (this.#seen.has(uid) || pod.spec.nodeName === undefined) continue
        void this.#runPod(pod, this.#seen.add(uid).size)
      }
      await enforcePolicies([...this.pods.values()])
      setTimeout(publishNames, DNS_DELAY_MS, await this.#names())
    }
  }

  /** Every Service resolves straight to its endpoints, because no proxy runs. */
  async #names(): Promise<(readonly [string, number])[]> {
    const { items } = await api<{ items: Endpoints[] }>('GET', `${NAMESPACE}/endpoints`)
    return items.flatMap(({ metadata, subsets }) =>
      (subsets?.[0]?.addresses ?? []).flatMap(({ ip, hostname }) => {
        const host = must(
          this.#frame.ids.find((id) => addressOf(id) === ip),
          'The host exists',
        )
        const service = `${metadata.name}.streams.svc.cluster.local`
        const names = hostname ? [service, `${hostname}.${service}`] : [service]
        return names.map((name) => [name, host] as const)
      }),
    )
  }

  async #runPod(pod: Pod, host: number): Promise<void> {
    const { name, uid } = pod.metadata
    const running: RunningPod = { pod, host, isReady: false, isSignalled: false }
    this.pods.set(uid, running)
    await this.#report(running, false)
    if (this.images.has(pod.spec.containers[0].image)) await this.#runContainers(running)
    while (this.restarts(name) && !running.pod.metadata.deletionTimestamp) {
      await running.container?.exited
      running.isSignalled = false
      await this.#runContainers(running)
    }
    while (!running.pod.metadata.deletionTimestamp) await pause(POLL_MS)
    await unplug(host)
    await api('DELETE', `${NAMESPACE}/pods/${name}`, { gracePeriodSeconds: 0 })
    this.pods.delete(uid)
  }

  async #report(running: RunningPod, isReady: boolean): Promise<void> {
    const { pod, host, container, isSignalled } = running
    const [{ name, image }] = pod.spec.containers
    const isRunning = container !== undefined && !isSignalled
    const status = {
      phase: container === undefined ? 'Pending' : 'Running',
      podIP: addressOf(host),
      conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }],
      containerStatuses: [{ name, image, state: isRunning ? { running: {} } : { waiting: {} } }],
    }
    await api('PATCH', `${NAMESPACE}/pods/${pod.metadata.name}/status`, { status })
    const state = isReady ? 'ready' : 'not ready'
    this.#frame.note(`${pod.metadata.name} at ${addressOf(host)} is ${state}`)
    running.isReady = isReady
  }

  /** Resolves once the pod has stopped or crashed. */
  async #runContainers(running: RunningPod): Promise<void> {
    const { pod, host } = running
    const { name } = pod.metadata
    const volumes = await createVolumes(pod, this.#frame.directory)
    for (const init of pod.spec.initContainers ?? []) {
      for (let tries = 1; (await (await this.#start(pod, init, host, volumes)).exited) !== 0;)
        assert(tries++ < INIT_TRIES_MAX, `The init container of ${name} keeps failing`)
    }
    const [main] = pod.spec.containers
    const container = await this.#start(pod, main, host, volumes)
    running.container = container
    void container.exited.then((code) => {
      const isExpected = running.isSignalled || this.allowsCrashes || this.restarts(name)
      assert(isExpected, `${name} exited: ${code}`)
      running.isSignalled = true
    })
    await this.#report(running, false)
    for (let dueMs = 0; !running.pod.metadata.deletionTimestamp && !running.isSignalled;) {
      await pause(POLL_MS)
      if (running.isReady && performance.now() < dueMs) continue
      dueMs = performance.now() + READY_PROBE_MS
      const probes = [main.startupProbe, main.livenessProbe, main.readinessProbe]
      const isReady = (await Promise.all(probes.map((one) => passes(host, main, one)))).every(
        Boolean,
      )
      if (isReady !== running.isReady) await this.#report(running, isReady)
    }
    await (running.isSignalled ? this.#report(running, false) : this.#stop(running, container))
  }

  async #stop(running: RunningPod, container: Container): Promise<void> {
    const { spec, metadata } = running.pod
    const hook = spec.containers[0].lifecycle?.preStop.exec
    if (hook) {
      await container.exec(...hook.command)
      await this.beforeSignal(metadata.name)
    }
    running.isSignalled = true
    container.signal('SIGTERM')
    const kill = setTimeout(
      () => container.signal('SIGKILL'),
      spec.terminationGracePeriodSeconds * 1000,
    )
    const code = await container.exited
    clearTimeout(kill)
    if (hook) assert.equal(code, 0, `${metadata.name} did not stop cleanly`)
  }

  async #start(
    pod: Pod,
    spec: PodContainer,
    host: number,
    volumes: Record<string, string>,
  ): Promise<Container> {
    const { runAsUser = ASSIGNED_ID, runAsGroup = ASSIGNED_ID } = pod.spec.securityContext
    const { root, WorkingDir } = must(this.images.get(spec.image), 'The image exists')
    const env = await environmentOf(pod, spec)
    return startContainer({
      image: {
        root,
        User: `${runAsUser}:${runAsGroup}`,
        WorkingDir: spec.workingDir ?? WorkingDir,
      },
      host,
      hostname: pod.metadata.name,
      command: [...spec.command, ...(spec.args ?? [])].map((word) => expand(word, env)),
      env,
      mounts: spec.volumeMounts.map(({ name, mountPath, readOnly = false }) => ({
        source: must(volumes[name], 'The volume exists'),
        target: mountPath,
        isReadOnly: readOnly,
      })),
      isReadOnly: spec.securityContext.readOnlyRootFilesystem,
      log: join(this.#frame.directory, `${pod.metadata.name}.log`),
    })
  }
}
