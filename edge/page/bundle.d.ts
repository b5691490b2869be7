// Declares bundle.js, which infra/console/build.ts generates from edge/console.

/** The console's JavaScript, safe to put into a script element. */
export const SCRIPT: string
/** The console's CSS. */
export const STYLE: string
