/** The title of a row in reports: its name and durability level, without which its results are meaningless. */
import type { Row } from './row.ts'

export function rowTitle({ name, durability }: Pick<Row, 'name' | 'durability'>): string {
  return durability === null ? name : `${name} (${durability})`
}
