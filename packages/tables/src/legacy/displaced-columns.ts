/**
 * Finds the columns that 0.6.0 displaced. When most values of a field had another JSON type, it renamed the column to
 * `NAME_old` and started an empty one. Only that name links the two.
 */
import type { Field } from '../format/schema.ts'

interface Origin {
  readonly fields?: readonly string[]
  readonly holds?: string
  readonly lineage?: { readonly first: number }
}

/**
 * The displaced columns of a field, with those that it had before them. The stand-in of an empty field has no values.
 */
export function displacedBy(
  column: Field,
  { siblings, sources }: { siblings: readonly Field[]; sources: ReadonlyMap<number, Origin> },
): Field[] {
  const firstOf = ({ id }: Field): number => sources.get(id)?.lineage?.first ?? id
  const others = siblings.filter((one) => {
    const { fields, holds } = sources.get(one.id) ?? {}
    const hasValues = typeof one.type === 'string' && !holds?.startsWith('no-')
    return hasValues && fields?.length === 0 && firstOf(one) !== firstOf(column)
  })
  const named = others.filter(({ name }) => /^(.*)_old(?:_\d+)?$/s.exec(name)?.[1] === column.name).map(firstOf)
  return others.filter((one) => named.includes(firstOf(one)))
}
