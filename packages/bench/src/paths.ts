/** The paths of the programs that the bench runs. */
import { fileURLToPath } from 'node:url'

/** The path of a generator's program, or of the directory with a client's packages, or the reason why there is none. */
export type Built = { readonly path: string } | { readonly missing: string }

export const loadDirectory = fileURLToPath(new URL('load/', import.meta.url))

export function sourceFile(name: string): string {
  return fileURLToPath(new URL(name, import.meta.url))
}
