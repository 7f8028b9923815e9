/** The files of one version of the repository, with its dependencies installed. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Checkout {
  readonly root: string
  /** Texts that replace those on the disk, by relative path. They let a test plant a break without changing a file. */
  readonly edits?: ReadonlyMap<string, string>
}

export function read({ root, edits }: Checkout, path: string): string {
  return edits?.get(path) ?? readFileSync(join(root, path), 'utf8')
}

/** Returns the names that an entry point of the package, such as `broker`, exports at run time. */
export function runtimeExports(checkout: Checkout, entry: string): string[] {
  const loader = read(checkout, `packages/ottla/entries/${entry}.cjs`)
  return Array.from(loader.matchAll(/^ +exports\.(\w+) =/gm), ([, name]) => name!)
}
