/** The routes below /subjects and /compatibility. */
import { RegistryError } from '../errors.ts'
import { deleteSubject, deleteVersion } from '../rules/deletion.ts'
import { findVersion, listSubjects, requireVersion, requireVersions, versionNotFound } from '../rules/lookups.ts'
import { Submission } from '../rules/submission.ts'
import type { RegistryState, Version } from '../store/state.ts'
import { ALL_CONTEXTS, contextOf, qualify } from '../subject-names.ts'
import { SCHEMA_BODY_BYTES_MAX, schemaRequestOf } from './bodies.ts'
import { type Call, PlainText, type Route } from './call.ts'

export const SUBJECT_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/subjects',
    query: ['subjectPrefix', 'deleted', 'deletedOnly', 'offset', 'limit'],
    about: 'Lists the subjects that the caller may read.',
    async handle(call) {
      const subjects = listSubjects(await call.store.read(), call.subjectPrefix(ALL_CONTEXTS), call.visibility)
      return call.page(await call.permissions.readable(subjects))
    },
  },
  {
    method: 'POST',
    path: '/subjects/:subject/versions',
    bodyBytesMax: SCHEMA_BODY_BYTES_MAX,
    query: ['normalize', 'format', 'force'],
    about:
      'Registers a schema, and returns its id and version. If the subject already has the schema, nothing is written, unless `version` is -1 and the schema is not the latest. `force` lets an import make its id ambiguous between contexts.',
    async handle(call) {
      const { state, subject } = await call.authorizedSubject('write')
      const submission = await submissionOf(call, subject)
      const registered = await call.change((current, idGap) => submission.register(current, idGap))
      const current = call.store.cached ?? state
      const timestampMs = current.version(subject, registered.version)?.timestampMs
      return await call.versionResponse(current, { ...registered, timestampMs })
    },
  },
  {
    method: 'POST',
    path: '/subjects/:subject',
    bodyBytesMax: SCHEMA_BODY_BYTES_MAX,
    query: ['normalize', 'format', 'deleted'],
    about: 'Returns the version of the subject that has the schema in the body.',
    async handle(call) {
      const { state, subjects } = await call.authorizedSubjectsInAnyContext()
      const lookUp = async (subject: string) => (await submissionOf(call, subject)).lookUp(state, call.visibility)
      return await call.versionResponse(state, await firstFound(subjects, lookUp))
    },
  },
  {
    method: 'GET',
    path: '/subjects/:subject/versions',
    query: ['deleted', 'deletedOnly', 'deletedAsNegative', 'offset', 'limit'],
    about: 'Lists the version numbers of a subject.',
    async handle(call) {
      const { state, subject } = await call.authorizedSubject('describe')
      const versions = requireVersions(state, subject, call.visibility)
      if (!call.flag('deletedAsNegative')) return call.page(versions).map(({ version }) => version)
      return call.page(state.versionsOf(subject)).map(({ version, isDeleted }) => (isDeleted ? -version : version))
    },
  },
  {
    method: 'GET',
    path: '/subjects/:subject/versions/:version',
    query: ['format', 'referenceFormat', 'deleted'],
    about: 'Returns a version, by its number or as `latest`.',
    handle: async (call) => await call.versionResponse(...(await requestedVersion(call))),
  },
  {
    method: 'GET',
    path: '/subjects/:subject/versions/:version/schema',
    query: ['format', 'deleted'],
    about: 'Returns only the text of a version.',
    handle: async (call) => new PlainText((await call.versionResponse(...(await requestedVersion(call)))).schema),
  },
  {
    method: 'GET',
    path: '/subjects/:subject/versions/:version/referencedby',
    query: ['deleted', 'offset', 'limit'],
    about: 'Lists the ids of the schemas that refer to a version and that the caller may read.',
    async handle(call) {
      const [state, version] = await requestedVersion(call, call.version === 'latest' ? 'live' : 'all')
      const referrers = state.referrersOf(version).filter(({ isDeleted }) => !isDeleted || call.flag('deleted'))
      const readable = await call.permissions.readable(referrers)
      return call.page([...new Set(readable.map(({ schema }) => schema.id))].sort((a, b) => a - b))
    },
  },
  {
    method: 'GET',
    path: '/subjects/:subject/metadata',
    query: ['key', 'value', 'format', 'deleted'],
    about: 'Returns the latest version whose metadata has all given properties.',
    async handle(call) {
      const { state, subject } = await call.authorizedSubject('describe')
      const [keys, values] = [call.query.getAll('key'), call.query.getAll('value')]
      const found = requireVersions(state, subject, call.visibility).findLast(({ schema: { metadata } }) =>
        keys.every((key, index) => metadata?.properties?.[key] === (values[index] ?? '')),
      )
      if (found === undefined) throw new RegistryError('SCHEMA_NOT_FOUND', 'No version has these metadata properties')
      return await call.versionResponse(state, found)
    },
  },
  {
    method: 'DELETE',
    path: '/subjects/:subject',
    query: ['permanent'],
    about:
      'Deletes all versions of a subject, and returns their numbers. A permanent delete also removes its config and mode.',
    async handle(call) {
      const { subject } = await call.authorizedSubject('delete')
      return await call.change((state) => deleteSubject(state, { subject, isPermanent: call.flag('permanent') }))
    },
  },
  {
    method: 'DELETE',
    path: '/subjects/:subject/versions/:version',
    query: ['permanent'],
    about: 'Deletes a version, and returns its number.',
    async handle(call) {
      const { version } = call
      const { subject } = await call.authorizedSubject('delete')
      return await call.change((state) =>
        deleteVersion(state, { subject, version, isPermanent: call.flag('permanent') }),
      )
    },
  },
  {
    method: 'POST',
    path: '/compatibility/subjects/:subject/versions',
    bodyBytesMax: SCHEMA_BODY_BYTES_MAX,
    query: ['verbose', 'normalize'],
    about: 'Tests a schema against the versions that a registration would be checked against.',
    async handle(call) {
      const { state, subject } = await call.authorizedSubject('describe')
      return await testCompatibility(call, { state, subject, version: undefined })
    },
  },
  {
    method: 'POST',
    path: '/compatibility/subjects/:subject/versions/:version',
    bodyBytesMax: SCHEMA_BODY_BYTES_MAX,
    query: ['verbose', 'normalize'],
    about:
      'Tests a schema against one version. Any valid schema is compatible with `latest` of a subject without versions.',
    async handle(call) {
      const { state, subject } = await call.authorizedSubject('describe')
      const version = findVersion(state, { subject, version: call.version, visibility: 'live' })
      if (version === undefined && call.version !== 'latest') throw versionNotFound(call.version)
      return await testCompatibility(call, { state, subject, version })
    },
  },
]

/** Authorizes the references before they are resolved, because the errors would reveal which versions exist. */
async function submissionOf(call: Call, subject: string): Promise<Submission> {
  const request = schemaRequestOf(await call.body())
  const referenced = request.references.map((reference) => qualify(reference.subject, contextOf(subject)))
  await call.permissions.requireAllReadable(referenced)
  const flags = { normalize: call.flag('normalize'), force: call.flag('force') }
  return new Submission({ subject, request, ...flags, checking: call.checking })
}

async function requestedVersion(call: Call, visibility = call.visibility): Promise<[RegistryState, Version]> {
  const { version } = call
  const { state, subjects } = await call.authorizedSubjectsInAnyContext()
  return [state, await firstFound(subjects, async (subject) => requireVersion(state, { subject, version, visibility }))]
}

/** Rejects with the error of the first subject if none has the version. */
async function firstFound(subjects: readonly string[], find: (subject: string) => Promise<Version>): Promise<Version> {
  let failure: RegistryError | undefined
  for (const subject of subjects) {
    try {
      return await find(subject)
    } catch (error) {
      if (!(error instanceof RegistryError) || (error.status !== 404 && error.kind !== 'INVALID_SCHEMA')) throw error
      failure ??= error
    }
  }
  throw failure
}

async function testCompatibility(
  call: Call,
  { state, subject, version }: { state: RegistryState; subject: string; version: Version | undefined },
): Promise<{ is_compatible: boolean; messages?: readonly string[] }> {
  const isVerbose = call.flag('verbose')
  const submission = await submissionOf(call, subject)
  try {
    const { errors, warnings } = await submission.test(state, version)
    return { is_compatible: errors.length === 0, ...(isVerbose && { messages: [...errors, ...warnings] }) }
  } catch (error) {
    if (!isVerbose || !(error instanceof RegistryError) || error.kind !== 'INVALID_SCHEMA') throw error
    return { is_compatible: false, messages: [error.message] }
  }
}
