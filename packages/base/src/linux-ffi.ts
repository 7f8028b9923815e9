/** Loads `node:ffi` for code that makes Linux system calls through the C library. */

/** The architectures on which the callers' constants and signatures are right. */
const ARCHITECTURES = ['x64', 'arm64']

/** Throws the reason if this platform or runtime cannot make the calls. */
export function linuxFfi(): typeof import('node:ffi') {
  if (process.platform !== 'linux' || !ARCHITECTURES.includes(process.arch)) {
    throw new Error('it needs Linux on x64 or arm64')
  }
  const ffi = withoutWarnings(() => process.getBuiltinModule('node:ffi'))
  if (ffi === undefined) throw new Error('it needs node:ffi, which Node has from version 26.9')
  return ffi
}

/**
 * Node warns that the module is experimental when it is loaded. The callers' self-tests cover that risk, so an operator
 * has nothing to do.
 */
function withoutWarnings<T>(load: () => T): T {
  const { emitWarning } = process
  process.emitWarning = () => {}
  try {
    return load()
  } finally {
    process.emitWarning = emitWarning
  }
}
