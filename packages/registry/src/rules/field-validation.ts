/** The checks that the config `validateFields` enables, as in Confluent's registry. */
import type { CheckResults } from '../checks/check-types.ts'
import type { Contract } from './data-contract.ts'

/** The metadata property that lists the reserved field names, separated by commas. */
const RESERVED = 'confluent:reserved'

/** A schema must not use a reserved name, nor drop a reservation of the previous version. */
export function reservedFieldErrors(
  { names }: CheckResults['fields'],
  { contract, previous }: { contract: Contract; previous: Contract | undefined },
): string[] {
  const reserved = reservedNames(contract)
  return [
    ...Array.from(
      reservedNames(previous).difference(reserved),
      (name) => `The reserved field ${name} is missing from the metadata property ${RESERVED}`,
    ),
    ...names
      .filter((name) => reserved.has(name))
      .map((name) => `The field ${name} is reserved by the metadata property ${RESERVED}`),
  ]
}

/** Returns why the schema is invalid, or undefined. Warnings are errors here. */
export function strictFault(type: string, { names, warnings }: CheckResults['fields']): string | undefined {
  const internal = type === 'JSON' ? names.find((name) => name.startsWith('$$')) : undefined
  return internal === undefined ? warnings[0] : `The property name ${internal} must not start with $$`
}

function reservedNames(contract: Contract | undefined): Set<string> {
  const names = `${contract?.metadata?.properties?.[RESERVED] ?? ''}`.split(',').map((name) => name.trim())
  return new Set(names.filter((name) => name !== ''))
}
