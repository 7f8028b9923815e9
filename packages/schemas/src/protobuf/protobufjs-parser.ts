/**
 * Reads a `.proto` file with the parser of protobufjs. It accepts some texts that protoc and Ottla's parser reject,
 * which other registries may hold.
 */
import protobuf from 'protobufjs'
import type { AddedFile } from './protobuf-file.ts'

export function addFileLeniently(root: protobuf.Root, text: string, filename: string): AddedFile {
  // protobufjs copies this name to each declaration, and then resets it.
  const parsed = Object.assign(protobuf.parse, { filename })(text, root, { keepCase: true })
  const namespace = parsed.package === undefined ? root : root.lookup(parsed.package)
  const declared = namespace instanceof protobuf.Namespace ? namespace.nestedArray : []
  // protobufjs does not report which imports are public.
  const reexported = Array.from(text.matchAll(/\bimport\s+public\s*["']([^"']*)/g), ([, name]) => name!)
  return {
    imports: { all: [...(parsed.imports ?? []), ...(parsed.weakImports ?? [])], public: reexported },
    messages: declared.filter((object) => object instanceof protobuf.Type),
  }
}
