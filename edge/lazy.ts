// The handlers that a gateway loads with their first request. A simulation replaces the loaders,
// because an import takes real time.
import type * as catalog from '../src/services/iceberg/routes/catalog.ts'
import type * as schemas from '../src/services/schemas/routes/handler.ts'
import type * as tables from '../src/services/tables/routes/handlers.ts'
import type * as admin from './admin/handler.ts'
import type * as inventory from './inventory/handlers.ts'
import type * as search from './search/searches.ts'

/** The loader of each handler. */
export const LAZY = {
  admin: (): Promise<typeof admin> => import('./admin/handler.ts'),
  catalog: (): Promise<typeof catalog> => import('../src/services/iceberg/routes/catalog.ts'),
  inventory: (): Promise<typeof inventory> => import('./inventory/handlers.ts'),
  schemas: (): Promise<typeof schemas> => import('../src/services/schemas/routes/handler.ts'),
  search: (): Promise<typeof search> => import('./search/searches.ts'),
  tables: (): Promise<typeof tables> => import('../src/services/tables/routes/handlers.ts'),
}
