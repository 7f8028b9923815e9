/** Compiles the C programs of the tests and the benchmark, all in the same dialect. */
import { succeed } from './processes.ts'

/** C23, with the declarations of POSIX that `-std=c23` would hide. */
const DIALECT = '-std=gnu23'

/** Runs `cc` with these arguments. Rejects with the compiler's messages if it fails. */
export async function compileC(args: readonly string[]): Promise<void> {
  await succeed('cc', [DIALECT, ...args])
}
