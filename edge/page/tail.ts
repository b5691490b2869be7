// Assembles the tail page, which shows the records of a topic as they arrive.
import type { Crypto } from '../../src/ports/crypto.ts'
import { DETAIL_SCRIPT } from './client/detail.ts'
import { GATEWAY_SCRIPT } from './client/gateway.ts'
import { LIST_SCRIPT } from './client/list.ts'
import { MAIN_SCRIPT } from './client/main.ts'
import { PLACE_SCRIPT } from './client/url-state.ts'
import { RECORDS_SCRIPT } from './client/records.ts'
import { STATUS_SCRIPT } from './client/status.ts'
import { TAIL_SCRIPT } from './client/tail.ts'
import { pageOf, type Page } from './document.ts'
import { STYLE } from './style.ts'
import { TAIL_MARKUP } from './tail-markup.ts'
import { TAIL_STYLE } from './tail-style.ts'

/** The page's script. The parts share one scope, and the last part starts the page. */
export const SCRIPT: string = [
  GATEWAY_SCRIPT,
  RECORDS_SCRIPT,
  LIST_SCRIPT,
  DETAIL_SCRIPT,
  TAIL_SCRIPT,
  PLACE_SCRIPT,
  STATUS_SCRIPT,
  MAIN_SCRIPT,
].join('')

/** The page. */
export const tailPage = (crypto: Crypto): Page =>
  pageOf(
    { title: 'Stratalog', style: STYLE + TAIL_STYLE, body: TAIL_MARKUP, script: SCRIPT },
    crypto,
  )
