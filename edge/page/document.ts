// Builds a self-contained HTML page with inline style and script. The Content Security Policy
// allows only their hashes and requires Trusted Types, so record content can never execute.
import type { Crypto } from '../../src/ports/crypto.ts'
import { toBase64 } from '../../src/base/base64.ts'

/** The parts of a page. They are trusted and not escaped. */
export interface PageParts {
  readonly title: string
  readonly style: string
  readonly body: string
  /** Source of a module script, or null for a static page. */
  readonly script: string | null
}

/** A page, ready to be sent. */
export interface Page {
  readonly html: string
  readonly headers: Readonly<Record<string, string>>
}

const ICON =
  "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>" +
  "<path stroke='%23888' stroke-width='2.5' d='M2 4h12M2 8h9M2 12h12'/></svg>"

/** Builds an HTML page and its content security policy. */
export function pageOf({ title, style, body, script }: PageParts, crypto: Crypto): Page {
  const hashOf = (text: string): string =>
    `'sha256-${toBase64(crypto.sha256(new TextEncoder().encode(text)))}'`
  const policy = [
    "default-src 'none'",
    `style-src ${hashOf(style)}`,
    `script-src ${script === null ? "'none'" : hashOf(script)}`,
    'img-src data:',
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ]
  const html = [
    '<!doctype html>',
    '<html lang="en">',
    '<meta charset="utf-8">',
    '<meta name="viewport" content="width=device-width">',
    '<meta name="color-scheme" content="light dark">',
    `<title>${title}</title>`,
    `<link rel="icon" href="data:image/svg+xml,${ICON}">`,
    `<style>${style}</style>`,
    body,
    ...(script === null ? [] : [`<script type="module">${script}</script>`]),
    '</html>\n',
  ]
  return {
    html: html.join('\n'),
    headers: {
      'content-type': 'text/html; charset=utf-8',
      'content-security-policy': policy.join('; '),
      'cache-control': 'no-cache',
      'referrer-policy': 'no-referrer',
      'x-content-type-options': 'nosniff',
      vary: 'accept',
    },
  }
}
