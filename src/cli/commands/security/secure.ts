// The subcommands of `secure` create and maintain the folder that holds a cluster's certificates,
// keys and settings. Only `replace-ca` asks the brokers. This file parses flags and prints results,
// and src/manage/secure does the work.
import { join } from 'node:path'
import { Argument, Command, Option } from 'commander'
import type { Io } from '../../io.ts'
import { printLines, printRows } from '../../output.ts'
import { clientSettings } from '../../../security/client-settings.ts'
import type { ClientAccess } from '../../../security/client-settings.ts'
import type { CaKind, CaStep } from '../../../manage/secure/ca-steps.ts'
import { beginRecord } from '../../../manage/secure/issued.ts'
import {
  addressOf,
  bootstrapOf,
  brokerFolder,
  planBrokers,
  SETTINGS_FILE,
} from '../../../manage/secure/plan.ts'
import type { PlannedBroker } from '../../../manage/secure/plan.ts'
import { commandLine } from '../../../manage/shell.ts'
import { readSecret } from '../../../manage/text-files.ts'
import { wholeNumber } from '../../values.ts'
import { collect } from '../common.ts'
import { revokeCertificateCommand } from './revoke.ts'

interface FolderFlags {
  readonly dir: string
  readonly days: number
}

interface BrokerFlags extends FolderFlags {
  readonly san: readonly string[]
}

interface InitFlags extends BrokerFlags {
  readonly broker: readonly string[]
  readonly brokers?: string
  readonly admin: string
  readonly store?: string
  readonly encrypt?: true
  readonly encryptedOnly?: true
}

interface ReplaceFlags extends FolderFlags {
  readonly only?: CaKind
  readonly profile?: string
  readonly offline?: true
}

const DAYS = { min: 1, max: 3650 }
const ENCRYPTED_ONLY_HELP = 'like --encrypt, for a new bucket: refuse all plaintext in it'
const SAN_HELP =
  "another name for the certificates, such as a load balancer's or *.DOMAIN; repeatable"

/** The `secure` command with its subcommands. */
export function secureCommand(io: Io): Command {
  return new Command('secure')
    .description('create the certificates, keys and settings of a secure cluster')
    .addCommand(initCommand(io))
    .addCommand(revokeCertificateCommand(io))
    .addCommand(addBrokerCommand(io))
    .addCommand(moveBrokerCommand(io))
    .addCommand(removeBrokerCommand(io))
    .addCommand(clientCommand(io))
    .addCommand(gatewayCommand(io))
    .addCommand(renewCommand(io))
    .addCommand(replaceCaCommand(io))
    .addCommand(credentialCommand(io))
}

const folderCommand = (name: string): Command =>
  new Command(name)
    .option('--dir <folder>', "the cluster's folder", 'secure')
    .option(
      '--days <n>',
      'lifetime of certificates',
      (text) => wholeNumber(text, '--days', DAYS),
      365,
    )

function initCommand(io: Io): Command {
  const count = new Option('--brokers <n>', 'or this many brokers on loopback (default: 1)')
  return folderCommand('init')
    .description('create a new folder with TLS, an admin user, ACLs and the audit log set up')
    .option(
      '--broker <host[:port],...>',
      'the address at which clients reach each broker',
      collect,
      [],
    )
    .addOption(count.conflicts('broker'))
    .option('--san <host>', SAN_HELP, collect, [])
    .option('--admin <name>', 'name of the super user', 'admin')
    .option('--store <url>', 'object store that the brokers share')
    .option('--encrypt', 'also encrypt the data directories and the bucket')
    .addOption(new Option('--encrypted-only', ENCRYPTED_ONLY_HELP).implies({ encrypt: true }))
    .action(async (flags: InitFlags) => {
      const { dir, admin } = flags
      const length = wholeNumber(flags.brokers ?? '1', '--brokers', { min: 1, max: 100 })
      const listed = flags.broker.flatMap((list) => list.split(','))
      const addresses = listed.length > 0 ? listed : Array.from({ length }, () => '127.0.0.1')
      const brokers = planBrokers([], addresses, flags.san)
      const { createFolder } = await import('../../../manage/secure/folder.ts')
      const expires = await createFolder({ ...flags, brokers })
      await beginRecord(dir)
      await printLines(io.out, [
        `Created ${dir}. Keep it private: it holds every key of the cluster.`,
        `The certificates expire on ${expires}; ` +
          `'stratalog secure renew --dir ${dir}' replaces them.`,
        ...(flags.encrypt ? ['Back up encryption.key. The data is unreadable without it.'] : []),
        ...(brokers.length > 1 && flags.store === undefined
          ? ['Tiered topics need the same store.url in the settings of all brokers.']
          : []),
        'In an existing cluster, first let anonymous HTTP transactions end: keys are per user.',
        '',
      ])
      await printStart(io, dir, brokers)
      await printLines(io.out, [
        '',
        `The password of ${admin} is in ${join(dir, 'admin/password')}.`,
      ])
      const access = {
        bootstrap: bootstrapOf(brokers, 'sasl'),
        ca: join(dir, 'ca.crt'),
        user: admin,
      }
      await printClients(io, join(dir, 'admin'), access)
    })
}

function addBrokerCommand(io: Io): Command {
  return folderCommand('add-broker')
    .description('create the folder of a broker that joins the cluster')
    .argument('<host[:port]>')
    .option('--san <host>', SAN_HELP, collect, [])
    .action(async (address: string, flags: BrokerFlags) => {
      const { addBroker } = await import('../../../manage/secure/folder.ts')
      const { broker, updated } = await addBroker(flags, address, flags.san)
      await printStart(io, flags.dir, [broker])
      await printUpdated(io, updated)
    })
}

const brokerId = (text: string): number => wholeNumber(text, 'A broker id', { min: 1, max: 1e6 })

function moveBrokerCommand(io: Io): Command {
  return folderCommand('move-broker')
    .description('give a broker a new address and a certificate for it')
    .argument('<id>', "the broker's id", brokerId)
    .argument('<host[:port]>')
    .option('--san <host>', SAN_HELP, collect, [])
    .action(async (id: number, address: string, flags: BrokerFlags) => {
      const { moveBroker } = await import('../../../manage/secure/folder.ts')
      const { broker, updated } = await moveBroker(flags, { id, address }, flags.san)
      await printStart(io, flags.dir, [broker])
      await printUpdated(io, updated)
    })
}

function removeBrokerCommand(io: Io): Command {
  return new Command('remove-broker')
    .alias('remove')
    .description("take a broker out of the profiles and settings, after 'cluster remove'")
    .argument('<id>', "the broker's id", brokerId)
    .option('--dir <folder>', "the cluster's folder", 'secure')
    .action(async (id: number, { dir }: Pick<FolderFlags, 'dir'>) => {
      const { removeBroker } = await import('../../../manage/secure/folder.ts')
      const { broker, updated } = await removeBroker(dir, id)
      const folder = join(dir, brokerFolder(broker))
      await printLines(io.out, [`Delete ${folder} and its copies. They hold the cluster's keys.`])
      await printUpdated(io, updated)
    })
}

async function printUpdated(io: Io, paths: readonly string[]): Promise<void> {
  if (paths.length === 0) return
  const lines = paths.map((path) => `  ${path}`)
  await printLines(io.out, ['', 'These files changed. Replace their copies:', ...lines])
}

function clientCommand(io: Io): Command {
  return folderCommand('client')
    .description('issue a client certificate for the principal User:NAME')
    .argument('<name>')
    .action(async (name: string, flags: FolderFlags) => {
      const { addClient } = await import('../../../manage/secure/folder.ts')
      const { folder, bootstrap, expires } = await addClient(flags, name)
      await printLines(io.out, [`Created ${folder} for User:${name}. It expires on ${expires}.`])
      const files = { ca: join(folder, 'ca.crt'), pem: join(folder, 'client.pem') }
      await printClients(io, folder, { bootstrap, ...files })
    })
}

function gatewayCommand(io: Io): Command {
  return folderCommand('gateway')
    .description("issue or renew the certificate of a gateway's HTTPS port")
    .argument('<host...>', 'the names and addresses at which clients reach it')
    .action(async (hosts: string[], flags: FolderFlags) => {
      const { issueForGateway } = await import('../../../manage/secure/folder.ts')
      const { folder, brokers, expires } = await issueForGateway(flags, hosts)
      const start = commandLine(
        ...['stratalog', 'gateway', '--http', '0.0.0.0:8443'],
        ...['--https-cert', join(folder, 'gateway.pem'), '--tls-ca', join(folder, 'ca.crt')],
        ...['--brokers', brokers.map((address) => `https://${address}`).join(',')],
        ...['--user', 'gateway', '--password-file', join(folder, 'password')],
      )
      await printLines(io.out, [
        `Wrote ${join(folder, 'gateway.pem')}. It expires on ${expires}; this command renews it.`,
        `Create the user gateway with a password in ${join(folder, 'password')}, and set`,
        'http.trusted.gateways=User:gateway on every broker. Then start the gateway:',
        `  ${start}`,
      ])
    })
}

function renewCommand(io: Io): Command {
  return folderCommand('renew')
    .description("replace the brokers' certificates and their keys")
    .option('--client <name>', "replace this client's instead")
    .action(async (flags: FolderFlags & { readonly client?: string }) => {
      const { refreshAddresses, renewBrokers, renewClient } =
        await import('../../../manage/secure/folder.ts')
      const { client } = flags
      const renewed =
        client === undefined ? await renewBrokers(flags) : [await renewClient(flags, client)]
      await printLines(io.out, [
        ...renewed.map(({ path, expires }) => `renewed ${path} until ${expires}`),
        client === undefined
          ? 'Copy each file to its broker, which loads it without a restart.'
          : 'Copy the folder to the client. The old certificate is valid until it expires.',
      ])
      await printUpdated(io, await refreshAddresses(flags.dir))
    })
}

const AFTER_STEP: Readonly<Record<CaStep, string>> = {
  trust: "Once all of them trust both the old and the new, take the step 'issue'.",
  issue: "Once all of them use their new certificates, take the step 'retire'.",
  retire:
    'Repeat this step to check that no broker trusts an old CA. Back up the folder authority.\n' +
    "The old certificates' delegation tokens, signed URLs and pushes go on. After a leak, run " +
    "'secure revoke CLIENT --replaced'.",
}

function replaceCaCommand(io: Io): Command {
  return folderCommand('replace-ca')
    .description('replace the CAs without an outage: trust, then issue, then retire')
    .addArgument(new Argument('<step>').choices(Object.keys(AFTER_STEP)))
    .addOption(new Option('--only <ca>', 'replace only this CA').choices(['broker', 'client']))
    .option('--profile <file>', "the login for asking the brokers (default: the folder's admin)")
    .option('--offline', 'do not ask the brokers whether they have the files of the previous step')
    .action(async (step: CaStep, flags: ReplaceFlags) => {
      const { dir, offline, profile = join(dir, 'admin/profile.yaml') } = flags
      const { replaceCa } = await import('../../../manage/secure/ca-replacement.ts')
      const { confirmStep, revokedAt } = await import('./ca-check.ts')
      let revoked: readonly string[] | undefined = offline && []
      const kinds = await replaceCa(step, {
        ...flags,
        confirm: (last) => (offline ? Promise.resolve() : confirmStep(last, profile, io.stopped)),
        isRevoked: async (key) => (revoked ??= await revokedAt(profile, io.stopped)).includes(key),
        onEnded: (path) => io.err.write(`note: ${path} is revoked or expired, and stays so\n`),
      })
      await printLines(io.out, [
        `Took the step '${step}' for the ${kinds.join(' and the ')} CA in ${dir}.`,
        'Copy the .crt, .pem and .properties files to each broker, gateway and client.',
        'Brokers and gateways need no restart. Give links from this cluster their files again.',
        ...(offline && step !== 'trust' ? ['Revoked clients may have new certificates too.'] : []),
        AFTER_STEP[step],
      ])
    })
}

function credentialCommand(io: Io): Command {
  return new Command('credential')
    .description('print lines for sasl.initial.credentials.file, to reset a lost password')
    .argument('<user>')
    .requiredOption('--password-file <file>', 'the new password')
    .action(async (user: string, flags: { readonly passwordFile: string }) => {
      const { credentialsFile } = await import('../../../manage/secure/folder.ts')
      await io.out.write(
        await credentialsFile(user, await readSecret(flags.passwordFile, '--password-file')),
      )
    })
}

async function printStart(io: Io, dir: string, brokers: readonly PlannedBroker[]): Promise<void> {
  const rows = brokers.map((broker) => ({
    broker: broker.id,
    sasl_ssl: addressOf(broker, 'sasl'),
    internal: addressOf(broker, 'internal'),
    mtls: addressOf(broker, 'mtls'),
    https: addressOf(broker, 'https'),
  }))
  await printRows(io, rows, { json: false, empty: '' })
  const paths = brokers.map((broker) => join(dir, brokerFolder(broker), SETTINGS_FILE))
  await printLines(io.out, [
    '',
    "Copy each broker's folder to its machine, and start it there:",
    ...paths.map((path) => `  ${commandLine('stratalog', 'start', '--config', path)}`),
  ])
}

function printClients(io: Io, folder: string, access: ClientAccess): Promise<void> {
  const settings = {
    stratalog: [`export STRATALOG_PROFILE=${commandLine(join(folder, 'profile.yaml'))}`],
    "Kafka's tools": [
      commandLine(
        '--bootstrap-server',
        access.bootstrap.join(','),
        '--command-config',
        join(folder, 'java.properties'),
      ),
    ],
    ...clientSettings(access),
  }
  return printLines(
    io.out,
    Object.entries(settings).flatMap(([name, lines]) => [
      '',
      `${name}:`,
      ...lines.map((line) => `  ${line}`),
    ]),
  )
}
