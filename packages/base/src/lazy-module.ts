/**
 * Loads native and large modules lazily. Loading all codecs at startup would cost tens of megabytes and milliseconds,
 * and most processes need few of them. A loader's only state is the loaded module, which never changes, so all brokers
 * of a process can share it.
 */
import { createRequire } from 'node:module'
import { fs } from './node-modules.ts'
import { recognizeAcrossCopies } from './package-copies.ts'

/** Thrown if a module is unavailable on this platform or in this installation. */
export class MissingModuleError extends Error {
  override readonly name = 'MissingModuleError'
}

recognizeAcrossCopies({ MissingModuleError })

/** Loads a module on first use. A failed load is not retried. */
export class LazyModule<T> {
  readonly #name: string
  readonly #runsHere: () => boolean
  #outcome: { readonly module: T } | { readonly error: MissingModuleError } | undefined

  /** `runsHere` returns whether the CPU supports the module. Loading an unsupported module would crash the process. */
  constructor(name: string, runsHere = () => true) {
    this.#name = name
    this.#runsHere = runsHere
  }

  /** Returns the module, or undefined if it cannot be loaded. */
  loadIfPresent(): T | undefined {
    this.#outcome ??= this.#attempt()
    return 'module' in this.#outcome ? this.#outcome.module : undefined
  }

  /** Returns the module. If it cannot be loaded, throws MissingModuleError with the original error as its cause. */
  load(): T {
    this.#outcome ??= this.#attempt()
    if ('error' in this.#outcome) throw this.#outcome.error
    return this.#outcome.module
  }

  #attempt() {
    const missing = (reason: string, options?: ErrorOptions) => ({
      error: new MissingModuleError(`Cannot load the module "${this.#name}": ${reason}`, options),
    })
    try {
      if (!this.#runsHere()) return missing('this CPU lacks the required instructions')
      // `require` is created lazily, because an application that is bundled into one file may have no
      // `import.meta.url`.
      return { module: (process.getBuiltinModule(this.#name) ?? createRequire(import.meta.url)(this.#name)) as T }
    } catch (cause) {
      return missing('reinstall the packages on this system, including optional dependencies', { cause })
    }
  }
}

/** Reads a file of an installed package, such as its WebAssembly. Throws if the package is missing. */
export function readPackageFile(path: string): Buffer {
  return fs.readFileSync(createRequire(import.meta.url).resolve(path))
}
