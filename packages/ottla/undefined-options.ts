/**
 * Lets the published declarations accept `undefined` for an option, which the code treats as an omitted option. A
 * project with `exactOptionalPropertyTypes` could otherwise not pass `process.env.CLIENT_ID`. The types of results stay
 * as they are.
 */
import { parseSync } from 'rolldown/utils'
import type { Rolldown } from 'tsdown'

/** The interfaces that applications pass in. The object types that are written out in a parameter are included too. */
const INPUT =
  /(Options|Filter|Query|Concurrency)$|^New[A-Z]|^(Assignment|FeatureUpdate|ProducerRecord|TopicFormats|TypedRecord|WindowTiming)$/

interface Node {
  readonly type?: string
  readonly start: number
  readonly end: number
  readonly id?: { readonly name: string }
  readonly optional?: boolean
  readonly typeAnnotation?: Node
}

export const undefinedOptions: Rolldown.Plugin = {
  name: 'undefined-options',
  generateBundle(_options, bundle) {
    for (const file of Object.values(bundle))
      if (file.type === 'chunk' && file.fileName.endsWith('.d.cts')) file.code = withUndefined(file.code)
  },
}

function withUndefined(code: string): string {
  const types = optionTypes(parseSync('types.d.ts', code).program, false)
  const edits = types.flatMap(({ type, start, end }) => {
    const isFunction = type === 'TSFunctionType' || type === 'TSConditionalType'
    if (code.slice(start, end).endsWith('| undefined') && !isFunction) return []
    return [
      { at: start, text: isFunction ? '(' : '' },
      { at: end, text: isFunction ? ') | undefined' : ' | undefined' },
    ]
  })
  return edits
    .toSorted((a, b) => b.at - a.at)
    .reduce((all, { at, text }) => all.slice(0, at) + text + all.slice(at), code)
}

/**
 * Returns the types of the optional properties that the application sets. A callback's parameters are set by the
 * library.
 */
function optionTypes(value: unknown, isInput: boolean): Node[] {
  if (typeof value !== 'object' || value === null) return []
  const node = value as Node
  const isDeclaredInput = node.type === 'TSInterfaceDeclaration' && INPUT.test(node.id!.name.replace(/\$\d+$/, ''))
  const own =
    isInput && node.type === 'TSPropertySignature' && node.optional ? [node.typeAnnotation!.typeAnnotation!] : []
  const inner = Object.entries(node).flatMap(([key, child]) =>
    optionTypes(
      child,
      key === 'params' && node.type !== 'TSTypeParameterInstantiation' ? !isInput : isInput || isDeclaredInput,
    ),
  )
  return [...own, ...inner]
}
