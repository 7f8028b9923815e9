/** The consumer's handler. After an edit, the next request to a route that imports this file replaces it, without a rebalance. */
import { services } from './services'

services.handle = async ({ key, value }) => {
  const insert = 'INSERT INTO shipments (id, label) VALUES ($1, $2) ON CONFLICT (id) DO NOTHING'
  await services.database.query(insert, [String(key), `Ship ${value}`])
}
