// Lists the tables of security settings. broker-settings.ts adds their rows to the broker's, and
// load.ts runs their conflict checks.
import { AUDIT_TABLE } from './audit.ts'
import { AUTHORIZATION_TABLE } from './authorization.ts'
import { ENCRYPTION_TABLE } from './encryption-settings.ts'
import { HTTP_TABLE } from './http.ts'
import { LISTENER_TABLE } from './listeners.ts'
import { QUOTA_TABLE } from './quotas.ts'
import { SASL_TABLE } from './sasl.ts'
import type { SettingTable } from './table.ts'
import { TLS_TABLE } from './tls.ts'

/** One table for each security feature. */
export const SECURITY_TABLES: readonly SettingTable[] = [
  ENCRYPTION_TABLE,
  LISTENER_TABLE,
  TLS_TABLE,
  SASL_TABLE,
  AUTHORIZATION_TABLE,
  QUOTA_TABLE,
  AUDIT_TABLE,
  HTTP_TABLE,
]
