// Damages the network between two brokers while clients reach both, and the other way round.
import { connect, createServer, type Socket } from 'node:net'
import { internalOf, kafkaOf } from '../cluster/brokers.ts'
import { addressOf, CLIENTS, onHost, separate } from '../cluster/network.ts'
import { brokers, DOCTOR, finds, shell } from './support.ts'

/** Broker 3 is behind a relay, because not every kernel can delay packets. */
const RELAY = { host: addressOf(CLIENTS), port: 9192 }
let delayMs = 0

function relay(from: Socket, to: Socket): void {
  from.setNoDelay(true)
  from.on('data', (data) => setTimeout(() => to.write(data), delayMs))
  from.on('error', () => to.destroy()).on('close', () => to.destroy())
}

await brokers.run(async () => {
  createServer((near) => {
    const far = connect(RELAY.port, addressOf(3))
    relay(near, far)
    relay(far, near)
  }).listen(RELAY)
  // The damage must not fence a broker.
  brokers.settings.push('broker.session.timeout.ms=10000')
  const join = ['--join', internalOf(1)]
  brokers.start([1], [])
  brokers.start([2], join)
  brokers.start([3], [...join, '--set', `internal.advertised=${RELAY.host}:${RELAY.port}`])
  await brokers.healthy()
  await finds('a sound network', DOCTOR, /ok +network +6 connections/, /ok +clock/, /ok +quorum/)

  const onSecond = (command: string): string => shell(`${onHost(2).join(' ')} ${command}`)
  onSecond('tc qdisc add dev eth0 root tbf rate 4mbit burst 16k latency 200ms')
  await finds('a slow link', DOCTOR, /warn +network +broker 2: needs .* 256 KiB to broker 1/)
  onSecond('tc qdisc delete dev eth0 root')

  let repair = separate([3], [2])
  await finds('a cut link', DOCTOR, /fail +network +broker 3: cannot reach broker 2/, /3 up/)
  repair()

  // Without offloading, the bridge sees the real packets and drops the large ones.
  onSecond('ip link set eth0 gso_max_segs 1')
  shell('ip link set port2 mtu 1400')
  await finds('a wrong MTU', DOCTOR, /fail +network +broker 2: reaches broker \d, but 256 KiB/)
  shell('ip link set port2 mtu 1500')

  delayMs = 100
  await finds('a distant broker', DOCTOR, /warn +network .*round trip to broker 3 takes 2\d\d ms/)

  repair = separate([CLIENTS], [2])
  await finds(
    'a broker that only clients miss',
    DOCTOR,
    new RegExp(`fail +brokers +broker 2: answers other brokers .*${kafkaOf(2)}`),
  )
  repair()
  return {}
})
