// The commands that sign a person in and out. They load their code only when they run.
import { Command } from 'commander'
import { httpUrlOption } from '../http.ts'
import { withBootstrap, type ClientFlags } from '../commands/common.ts'
import type { Io } from '../io.ts'

/** Creates the login command. */
export const loginCommand = (io: Io): Command =>
  withBootstrap(new Command('login'))
    .addOption(httpUrlOption())
    .description("Log in at the cluster's identity provider, for later commands")
    .action(async (flags: ClientFlags) => (await import('./login.ts')).logIn(flags, io))

/** Creates the logout command. */
export const logoutCommand = (io: Io): Command =>
  withBootstrap(new Command('logout'))
    .addOption(httpUrlOption())
    .description('Forget a login, and revoke its refresh token')
    .option('--all', 'log out of all clusters')
    .action(async (flags: ClientFlags) => (await import('./login.ts')).logOut(flags, io))
