// What a browser test of the console needs. shell.test.ts shows the use.
export { checkView, openPage, screenshot } from './support/browser.ts'
export * from './support/logins.ts'
export * from './support/servers.ts'
