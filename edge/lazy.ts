// The handlers that a gateway loads with their first request. A simulation replaces the loaders,
// because an import takes real time.
import type * as admin from './admin/handler.ts'
import type * as catalog from './iceberg/catalog.ts'
import type * as inventory from './inventory/handlers.ts'
import type * as schemas from './schemas/handler.ts'
import type * as search from './search/searches.ts'
import type * as tables from './tables/handlers.ts'

/** The loader of each handler. */
export const LAZY = {
  admin: (): Promise<typeof admin> => import('./admin/handler.ts'),
  catalog: (): Promise<typeof catalog> => import('./iceberg/catalog.ts'),
  inventory: (): Promise<typeof inventory> => import('./inventory/handlers.ts'),
  schemas: (): Promise<typeof schemas> => import('./schemas/handler.ts'),
  search: (): Promise<typeof search> => import('./search/searches.ts'),
  tables: (): Promise<typeof tables> => import('./tables/handlers.ts'),
}
