// `key` manages the master keys of encryption at rest. It prints their ids and never a key.
import { Command } from 'commander'
import { UsageError } from '../../../../base/errors.ts'
import type { Io } from '../../../io.ts'
import type { Services } from '../../../services.ts'
import { commandLine } from '../../../../manage/shell.ts'
import { applyCommand } from './apply.ts'
import { createKeyFile, editKeyFile, generateKey } from './key-file.ts'
import { statusCommand } from './status.ts'

interface Flags {
  readonly kms?: string
  readonly stage?: true
  readonly encryptedOnly?: true
}

const KMS_HELP = 'encrypt the key with aws-kms://…, gcp-kms://… or azure-kv://…'
const RESTART = 'restart every broker and gateway with this file'

/** The `key` command with its subcommands. */
export const keyCommand = (io: Io, tier: NonNullable<Services['tier']>): Command =>
  new Command('key')
    .description('generate and rotate the master keys of encryption at rest')
    .addCommand(generateCommand(io))
    .addCommand(rotateCommand(io))
    .addCommand(activateCommand(io))
    .addCommand(applyCommand(io, tier))
    .addCommand(statusCommand(io, tier))

const generateCommand = (io: Io): Command =>
  new Command('generate')
    .description('create a key file with one master key')
    .argument('<file>')
    .option('--kms <uri>', KMS_HELP)
    .option('--encrypted-only', 'for new buckets: refuse plaintext, whatever a bucket says')
    .action(async (file: string, flags: Flags) => {
      const key = await generateKey(flags.kms ?? null)
      createKeyFile(file, key, flags.encryptedOnly === true)
      const start = commandLine('stratalog', 'start', '--set', `encryption.key.file=${file}`)
      await io.out.write(
        `created key ${key.id}; back up ${file}, because the data is lost without it\n`,
      )
      await io.out.write(`use it with: ${start}\n`)
    })

const rotateCommand = (io: Io): Command =>
  new Command('rotate')
    .description('add a master key for new data; older keys stay for existing data')
    .argument('<file>')
    .option('--kms <uri>', `${KMS_HELP} (default: like the active key)`)
    .option('--stage', 'do not activate the key yet, so that all processes can load it first')
    .action(async (file: string, { kms, stage }: Flags) => {
      const keys = await editKeyFile(file, async (old) => {
        const key = await generateKey(kms ?? old[0]?.uri ?? null)
        return stage ? [...old, key] : [key, ...old]
      })
      const id = keys.at(stage ? -1 : 0)?.id ?? ''
      await io.out.write(
        `${stage ? 'staged' : 'activated'} key ${id}; back up ${file}, and ${RESTART}\n`,
      )
      if (stage)
        await io.out.write(`then run: ${commandLine('stratalog', 'key', 'activate', file, id)}\n`)
    })

const activateCommand = (io: Io): Command =>
  new Command('activate')
    .description('choose the key that protects new data')
    .argument('<file>')
    .argument('<id>')
    .action(async (file: string, id: string) => {
      await editKeyFile(file, (keys) => {
        const chosen = keys.find((key) => key.id === id)
        if (chosen !== undefined) return [chosen, ...keys.filter((key) => key !== chosen)]
        const ids = keys.map((key) => key.id).join(', ')
        throw new UsageError(`${file} has no key with this id: choose one of ${ids}`)
      })
      await io.out.write(`activated key ${id}; ${RESTART}\n`)
    })
