/** The rules for objects. An object is open if it allows properties that it does not declare, and closed otherwise. */
import { errorAt, hasError, mergeFindings, quoted, warningAt } from '../bounded-work.ts'
import type { Context, Findings, Written } from './comparison-context.ts'
import { childPath, newSubschema, type Subschema, subschemaOfValue } from './subschema.ts'

const LENIENT = 'or set compatibilityPolicy to LENIENT'

export function checkObject(reader: Subschema, written: Written, context: Context): Findings {
  if (!written.kinds.includes('object')) return []
  return new ObjectRules(reader, { ...written, kinds: ['object'] }, context).check()
}

class ObjectRules {
  readonly #reader: Subschema
  readonly #written: Written
  readonly #context: Context
  /**
   * The lenient policy applies only after the writer's unions are split, because an ignored union may declare more
   * properties.
   */
  readonly #isLenient: boolean

  constructor(reader: Subschema, written: Written, context: Context) {
    this.#reader = reader
    this.#written = written
    this.#context = context
    this.#isLenient = context.isLenient && !written.ignoresUnions
  }

  check(): Findings {
    const { properties, patternProperties, additionalProperties, required = [], dependencies = [] } = this.#reader
    const hasRest = additionalProperties !== undefined || patternProperties !== undefined
    const names = new Set([...(properties?.keys() ?? []), ...(hasRest ? this.#writtenNames() : [])])
    return mergeFindings([
      ...Array.from(required, (name) => this.#required(name)),
      ...Array.from(names, (name) => this.#property(name)),
      ...Array.from(patternProperties ?? [], ([pattern, schema]) => this.#undeclared(schema, pattern)),
      additionalProperties === undefined ? [] : this.#undeclared(additionalProperties, null),
      ...dependencies.map(([name, schema]) => this.#dependency(name, schema)),
      this.#names(),
    ])
  }

  #required(name: string): Findings {
    if (this.#isRequired(name)) return []
    const { path, properties } = this.#reader
    const property = properties?.get(name)
    const problem = `The reader requires the property ${quoted(name)}, but the writer may omit it`
    if (property?.hasDefault || property?.allOf.some(({ hasDefault }) => hasDefault)) {
      const message = `${problem}. Consumers must fill in the default before they validate`
      return [warningAt(childPath(path, 'required'), 'REQUIRED_PROPERTY_WITH_DEFAULT_ADDED', message)]
    }
    const message = `${problem}. Make it optional, or give it a "default"`
    return [errorAt(childPath(path, 'required'), 'REQUIRED_PROPERTY_ADDED', message)]
  }

  #property(name: string): Findings {
    const context = this.#context
    const given = this.#writtenSchemas(name)
    const value = context.written(given)
    const results = context.conjunctions.possiblePropertySchemas(this.#reader, name).map((wanted) => {
      const findings = context.compare(wanted, value)
      if (!hasError(findings)) return findings
      if (wanted === this.#reader.additionalProperties && wanted.kinds.length === 0) return this.#removed(name)
      const isDeclared = this.#written.parts.some(({ properties }) => properties?.has(name))
      const isOpen = !isDeclared && given.every(({ signature }) => signature === '')
      return isOpen ? this.#added(name, wanted) : findings
    })
    return mergeFindings(results)
  }

  #added(name: string, wanted: Subschema): Findings {
    if (this.#isLenient && !this.#isRequired(name)) return []
    const problem = `The reader declares the property ${quoted(name)}, but the writer's object is open and allows any value for it`
    const advice = `Use "additionalProperties": false starting with the first version, ${LENIENT}`
    return [errorAt(wanted.path, 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL', `${problem}. ${advice}`)]
  }

  #removed(name: string): Findings {
    if (this.#isLenient && !this.#isRequired(name)) return []
    const path = childPath(childPath(this.#reader.path, 'properties'), name)
    const problem = `The reader's object is closed and lacks the writer's property ${quoted(name)}`
    const advice = this.#isRequired(name) ? 'Declare the property' : `Declare the property, ${LENIENT}`
    return [errorAt(path, 'PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL', `${problem}. ${advice}`)]
  }

  /**
   * Checks the properties that neither schema declares, and that match the reader's `pattern`, or none of its patterns
   * if null.
   */
  #undeclared(wanted: Subschema, pattern: string | null): Findings {
    const context = this.#context
    const { parts } = this.#written
    const anything = newSubschema(wanted.path)
    let findings: Findings = context.compare(wanted, context.written([]))
    // Every part constrains the property, so it suffices that one part is compatible with the reader.
    for (const part of parts) {
      if (findings.length === 0) return []
      if (part.additionalProperties === undefined && part.patternProperties === undefined) continue
      const cases = this.#undeclaredCases(part, pattern).map((schema) => context.written([schema ?? anything]))
      findings = mergeFindings(cases.map((value) => context.compare(wanted, value)))
    }
    if (!hasError(findings) || wanted.kinds.length > 0) return findings
    const message = `The reader rejects undeclared properties that the writer allows. Allow these properties in the reader schema`
    return [errorAt(wanted.path, 'ADDITIONAL_PROPERTIES_REMOVED', message)]
  }

  /**
   * Returns subschemas of the writer's `part`, at least one of which applies to an undeclared property. An undefined
   * entry accepts any value.
   */
  #undeclaredCases(part: Subschema, pattern: string | null): (Subschema | undefined)[] {
    const same = pattern === null ? undefined : part.patternProperties?.get(pattern)
    if (same !== undefined) return [same]
    this.#context.budget.spend(part.patternProperties?.size ?? 0)
    const overlapping = [...(part.patternProperties ?? [])].filter(([other]) => {
      return pattern === null ? !this.#reader.patternProperties?.has(other) : !haveOtherPrefixes(pattern, other)
    })
    return [...overlapping.map(([, schema]) => schema), part.additionalProperties]
  }

  #dependency(name: string, wanted: Subschema): Findings {
    const context = this.#context
    if (context.conjunctions.isEmpty(this.#writtenSchemas(name))) return []
    const dependencies = this.#written.parts.flatMap((part) => part.dependencies ?? [])
    context.budget.spendOnScan(dependencies.length)
    const given = dependencies.filter(([other]) => other === name).map(([, schema]) => schema)
    const present = newSubschema(wanted.path, { signature: `has ${name}`, required: new Set([name]) })
    return context.compare(wanted, context.written([present, ...given], this.#written))
  }

  #names(): Findings {
    const wanted = this.#reader.propertyNames
    if (wanted === undefined) return []
    const context = this.#context
    const { parts } = this.#written
    const given = context.written(parts.flatMap(({ propertyNames }) => propertyNames ?? []))
    const findings = context.compare(wanted, { ...given, kinds: given.kinds.filter((kind) => kind === 'string') })
    const closed = parts.find((part) => part.additionalProperties?.kinds.length === 0 && !part.patternProperties?.size)
    if (findings.length === 0 || closed === undefined) return findings
    const names = Array.from(closed.properties?.keys() ?? [], (name) => subschemaOfValue(name, context.budget))
    return mergeFindings(names.map((name) => context.compare(wanted, context.written([name]))))
  }

  #isRequired(name: string): boolean {
    this.#context.budget.spendOnScan(this.#written.parts.length)
    return this.#written.parts.some(({ required }) => required?.has(name))
  }

  #writtenNames(): string[] {
    return this.#written.parts.flatMap(({ properties }) => [...(properties?.keys() ?? [])])
  }

  #writtenSchemas(name: string): Subschema[] {
    return this.#written.parts.flatMap((part) => this.#context.conjunctions.propertySchemas(part, name))
  }
}

/** Whether no name matches both patterns, because they start with different literals, as `^a_` and `^b_` do. */
function haveOtherPrefixes(first: string, second: string): boolean {
  const [a, b] = [literalPrefix(first), literalPrefix(second)]
  return !a.startsWith(b) && !b.startsWith(a)
}

function literalPrefix(pattern: string): string {
  return pattern.includes('|') ? '' : (/^\^([\w-]*)(?![?*{])/.exec(pattern)?.[1] ?? '')
}
