// Runs `doctor cluster` on the cluster of `secure init`, with brokers on Node and Bun. faketime
// ages the certificates and shifts the clock of one process.
import { addressOf } from '../cluster/network.ts'
import { brokers, finds, script, shell } from './support.ts'

const ADMIN = '--profile secure/admin/profile.yaml'
const AS_VIEWER = `stratalog doctor cluster ${ADMIN} --user viewer --password-file viewer.password`

// The faketime command would not pass signals on.
const shifted = (offset: string): string => {
  const library = shell('faketime -m -f +0 printenv LD_PRELOAD')
  return `env 'LD_PRELOAD=${library}' DONT_FAKE_MONOTONIC=1 FAKETIME=${offset}`
}

function start(id: number, prefix: string): void {
  const command = `stratalog start --config secure/broker-${id}/stratalog.yaml`
  const text = `cd ${brokers.directory} && exec ${prefix} ${command} --set host.label=host${id}`
  brokers.launch(id, script(`start${id}`, text), [])
}

await brokers.run(async () => {
  shell(`${shifted('-355d')} stratalog secure init --broker ${brokers.ids.map(addressOf).join()}`)
  shell(`${shifted('-350d')} stratalog secure client viewer`)
  start(1, 'env')
  start(2, 'env STRATALOG_RUNTIME=bun')
  start(3, `prlimit --nofile=2000 ${shifted('+20')}`)
  await brokers.ready()
  shell(`stratalog user create viewer --save-password viewer.password ${ADMIN}`)
  await finds('a user without rights', AS_VIEWER, /^stratalog: .*AUTHORIZATION_FAILED.*\nexit 1/)
  shell(`stratalog acl create --allow-principal viewer --operation describe --cluster ${ADMIN}`)
  for (const runtime of ['node', 'deno', 'bun']) {
    await finds(
      `old certificates, a fast clock and a broker's limit on ${runtime}`,
      `STRATALOG_RUNTIME=${runtime} ${AS_VIEWER}`,
      /(warn +certificates +broker \d: .*expires in 10 days.*\n.*\n){3}/,
      /warn +clock +broker 3: is 20 s ahead/,
      /warn +open-files +broker 3: the limit is 2000/,
      /ok +brokers +3 up/,
      /ok +partitions/,
    )
  }
  await finds(
    'the files of a running broker',
    'stratalog doctor --config secure/broker-1/stratalog.yaml',
    /warn +certificates .*expires in 10 days/,
    /a sync takes [^;\n]*\n/,
  )
  await finds(
    'TLS settings that the runtime cannot serve',
    'STRATALOG_RUNTIME=deno stratalog doctor --config secure/broker-1/stratalog.yaml',
    /fail +certificates +Deno cannot verify/,
  )
  shell('stratalog secure renew')
  await finds(
    "renewed certificates, and the client's old one",
    'stratalog doctor cluster --profile secure/clients/viewer/profile.yaml',
    /(ok +certificates +broker \d: .*365 days.*\n){3}/,
    /warn +certificates +'CN=viewer' \(--tls-cert\) expires in 15 days/,
  )
  return {}
})
