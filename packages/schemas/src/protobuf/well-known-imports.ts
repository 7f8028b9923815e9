/** Loads the files in `google/protobuf/` from protobufjs. A schema may import them without a reference. */
import protobuf from 'protobufjs'
import api from 'protobufjs/google/protobuf/api.json' with { type: 'json' }
import descriptor from 'protobufjs/google/protobuf/descriptor.json' with { type: 'json' }
import sourceContext from 'protobufjs/google/protobuf/source_context.json' with { type: 'json' }
import type from 'protobufjs/google/protobuf/type.json' with { type: 'json' }

/** The files that `protobuf.common` does not provide, each with the files that it imports. */
const GOOGLE_PROTOBUF: ReadonlyMap<string, readonly object[]> = new Map([
  ['google/protobuf/api.proto', [type, api]],
  ['google/protobuf/descriptor.proto', [descriptor]],
  ['google/protobuf/source_context.proto', [sourceContext]],
  ['google/protobuf/type.proto', [type]],
])

/**
 * Adds the missing types of a file in `google/protobuf/` to `root`. Ignores other files, because an import may be
 * unused.
 */
export function addGoogleTypes(root: protobuf.Root, file: string): void {
  if (!file.startsWith('google/protobuf/')) return
  const namespace = root.define('google.protobuf')
  for (const json of GOOGLE_PROTOBUF.get(file) ?? [protobuf.common.get(file)]) {
    if (json === null) continue
    const { nested } = (json as GoogleFile).nested.google.nested.protobuf
    namespace.addJSON(Object.fromEntries(Object.entries(nested).filter(([name]) => namespace.get(name) === null)))
  }
}

interface GoogleFile {
  readonly nested: { google: { nested: { protobuf: { nested: Record<string, protobuf.AnyNestedObject> } } } }
}
