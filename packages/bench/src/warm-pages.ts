/**
 * Excludes the machine's cost of allocating fresh pages from workloads that fill the page cache quickly. load/warm-pages.c explains the
 * method.
 */
import { GeneratorSession } from './generator-session.ts'
import { programOf } from './generators.ts'
import type { Surroundings } from './row.ts'

/**
 * Supplies the kernel with up to this many bytes of pre-faulted pages until the result is disposed. Returns null during a warm-up, or if
 * the helper program cannot be compiled.
 */
export async function supplyWarmPages(
  { generators, isWarmUp }: Surroundings,
  bytes: number,
): Promise<AsyncDisposable | null> {
  if (isWarmUp || 'missing' in generators['warm-pages']) return null
  return await GeneratorSession.start(programOf(generators, 'warm-pages'), ['-n', bytes])
}
