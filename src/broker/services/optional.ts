// Loads the code of a service only if a broker uses it. A simulation replaces these functions,
// because an import takes real time.

/** The modules of the optional services. */
export const OPTIONAL = {
  audit: () => import('../audit/broker-audit.ts'),
  clientMetrics: () => import('../client-metrics/receiver.ts'),
  tiering: () => import('../tier/tiering.ts'),
  transactions: () => import('../transactions/service.ts'),
}
