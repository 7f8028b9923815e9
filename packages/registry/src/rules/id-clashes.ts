/**
 * Keeps an id from denoting two schemas in one topic. Each context has its own ids, but a record names no context, and
 * a consumer that has cached an id would not notice that it has become ambiguous.
 *
 * Only the names of subjects show that they may share a topic: they have the same name, as any one strategy gives them,
 * or one is named after its record. Other subjects are numbered as in Confluent's registry.
 */
import type { RegistryState, Version } from '../store/state.ts'
import { contextOf, joinSubject, splitSubject } from '../subject-names.ts'
import { decodesAlike } from './references.ts'
import { resolveAlias } from './settings.ts'

type Named = Pick<Version, 'subject' | 'schema'>
/** Whether the subjects of this name in all contexts are taken to belong to one topic. */
type NamesTopic = (named: Named) => boolean

/**
 * An import cannot skip an id, and fails instead. So it clashes only under a name that a standard strategy produces.
 */
export function importClashOf(state: RegistryState, added: Named): Version | undefined {
  return clashOf(state, added, isNamedAfterTopic)
}

/**
 * Returns a version of another context that has the id for a different schema, and whose records may be in the same
 * topic.
 */
export function clashOf(state: RegistryState, added: Named, namesTopic: NamesTopic = () => true): Version | undefined {
  const context = contextOf(added.subject)
  for (const otherContext of state.contexts()) {
    const other = otherContext === context ? undefined : state.byId(otherContext, added.schema.id)
    const clash = other?.versions.find((version) => mayShareTopic(state, [added, version], namesTopic))
    if (clash !== undefined && !decodesAlike(state, { context, schema: added.schema }, other!)) return clash
  }
  return undefined
}

function mayShareTopic(state: RegistryState, [one, other]: readonly [Named, Named], namesTopic: NamesTopic): boolean {
  const isTopicOf = (a: Named, b: Named): boolean => {
    const namesake = joinSubject({ context: contextOf(b.subject), name: splitSubject(a.subject).name })
    return namesTopic(a) && (namesake === b.subject || resolveAlias(state, namesake) === b.subject)
  }
  const isInAnyTopic = (a: Named, b: Named): boolean =>
    isNamedAfterRecord(a) && (isNamedAfterTopic(b) || isNamedAfterRecord(b))
  return isTopicOf(one, other) || isTopicOf(other, one) || isInAnyTopic(one, other) || isInAnyTopic(other, one)
}

function isNamedAfterTopic({ subject }: Named): boolean {
  return /-(key|value)$/.test(subject)
}

/**
 * `RecordNameStrategy` and `TopicRecordNameStrategy` end a subject with the name of an Avro record or Protobuf message,
 * or the title of a JSON Schema. The text is searched instead of parsed, because a false match only costs an id.
 */
function isNamedAfterRecord(named: Named): boolean {
  const name = /\w+$/.exec(splitSubject(named.subject).name)?.[0]
  if (name === undefined || isNamedAfterTopic(named)) return false
  return new RegExp(String.raw`"(name|title)"\s*:\s*"([^"]*\W)?${name}"|\bmessage\s+${name}\b`).test(named.schema.text)
}
