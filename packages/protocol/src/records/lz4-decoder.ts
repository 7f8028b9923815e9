/**
 * Decompresses LZ4 blocks without allocating, with a WebAssembly build of the reference library. The native module is
 * slower, and allocates each block. The package's own loader is asynchronous and copies each result, so this file
 * instantiates the WebAssembly itself. That depends on the minified names of one version, which package.json pins.
 *
 * The library reads only whole frames, and checks more of a frame than Kafka does. So each block gets a frame of its
 * own.
 */
import { assert, readPackageFile } from '@ottla/base'

const PAGE_BYTES = 64 * 1024
/** A frame's header, the size field of its block, and its end mark need less than this. */
const FRAMING_BYTES_MAX = 32
const END_MARK_BYTES = 4
/** The most output of earlier blocks that a block can be appended to. */
const KEPT_BYTES_MAX = 4 * 1024 * 1024

interface Exports {
  /** The memory. */
  readonly c: WebAssembly.Memory
  /** Initializes the C runtime. */
  d(): void
  /** `malloc` */
  e(bytes: number): number
  /** `free` */
  f(at: number): void
  /** Decompresses a frame. Returns the size of the output, or −1 if the frame is malformed. */
  h(context: number, outputAt: number, outputBytesMax: number, frameAt: number, frameBytes: number): number
  /** Creates a context. */
  i(): number
}

export interface BlockFraming {
  /** The header of a frame without checksums. */
  readonly header: Buffer
  /** The block maximum that this header declares. */
  readonly blockBytesMax: number
}

/** Nothing of a frame affects the next one, so all users in a thread can share one decoder. */
export class Lz4Decoder {
  readonly #readWasm: () => Uint8Array
  /**
   * Null if the library cannot run here, as in a bundled application or without WebAssembly. Undefined before the first
   * use.
   */
  #instance: Instance | null | undefined

  constructor(readWasm: () => Uint8Array = () => readPackageFile('@foxglove/wasm-lz4/dist/wasm-lz4.wasm')) {
    this.#readWasm = readWasm
  }

  /**
   * Decompresses a block that begins with its size field. The result begins with the last `keptBytes` of the previous
   * result, which must have had the same framing, and is valid until the next call. Returns null if the library rejects
   * the block, has no room, or cannot run here.
   */
  decode(sizedBlock: Buffer, framing: BlockFraming, keptBytes = 0): Buffer | null {
    return keptBytes <= KEPT_BYTES_MAX && this.canRun ? this.#instance!.decode(sizedBlock, framing, keptBytes) : null
  }

  get canRun(): boolean {
    if (this.#instance === undefined) this.#instance = this.#instantiate()
    return this.#instance !== null
  }

  #instantiate(): Instance | null {
    try {
      return new Instance(new WebAssembly.Module(this.#readWasm() as Uint8Array<ArrayBuffer>))
    } catch {
      return null
    }
  }
}

/**
 * The library's memory, which holds a context and two buffers. It has 6 MiB, and grows to about 26 MiB for the largest
 * block maximum.
 */
class Instance {
  readonly #exports: Exports
  readonly #context: number
  /** The next allocation after the context. */
  readonly #contextEnd: number
  /**
   * The context's bytes between two frames. A rejected frame leaves it in the middle of a block, and the package
   * exports no reset.
   */
  #idleContext: Buffer = Buffer.alloc(0)
  #view: Buffer = Buffer.alloc(0)
  #frameAt = 0
  #outputAt = 0
  #outputEnd = 0
  /** The largest block maximum so far. */
  #capacity = 0

  constructor(module: WebAssembly.Module) {
    const grow = (bytes: number): number => {
      this.#exports.c.grow(Math.ceil((bytes - this.#memory.length) / PAGE_BYTES))
      return 1
    }
    const copy = (to: number, from: number, bytes: number): void => void this.#memory.copyWithin(to, from, from + bytes)
    this.#exports = new WebAssembly.Instance(module, { a: { a: grow, b: copy } }).exports as unknown as Exports
    this.#exports.d()
    this.#context = this.#exports.i()
    this.#contextEnd = this.#exports.e(1)
  }

  decode(sizedBlock: Buffer, framing: BlockFraming, keptBytes: number): Buffer | null {
    if (framing.blockBytesMax > this.#capacity) this.#reserve(framing)
    const keptAt = this.#outputEnd - keptBytes
    if (keptBytes > 0 && keptAt !== this.#outputAt) this.#memory.copyWithin(this.#outputAt, keptAt, this.#outputEnd)
    const bytes = this.#decodeFrame(sizedBlock, framing, this.#outputAt + keptBytes)
    this.#outputEnd = this.#outputAt + keptBytes + bytes
    if (bytes >= 0) return this.#memory.subarray(this.#outputAt, this.#outputEnd)
    this.#memory.set(this.#idleContext, this.#context)
    return null
  }

  #decodeFrame(sizedBlock: Buffer, { header, blockBytesMax }: BlockFraming, outputAt: number): number {
    const [memory, frameAt] = [this.#memory, this.#frameAt]
    memory.set(header, frameAt)
    memory.set(sizedBlock, frameAt + header.length)
    const endMarkAt = frameAt + header.length + sizedBlock.length
    memory.writeInt32LE(0, endMarkAt)
    return this.#exports.h(this.#context, outputAt, blockBytesMax, frameAt, endMarkAt + END_MARK_BYTES - frameAt)
  }

  #reserve(framing: BlockFraming): void {
    this.#capacity = framing.blockBytesMax
    this.#exports.f(this.#frameAt)
    this.#frameAt = this.#exports.e(FRAMING_BYTES_MAX + 2 * this.#capacity + KEPT_BYTES_MAX)
    this.#outputAt = this.#frameAt + FRAMING_BYTES_MAX + this.#capacity
    // An empty frame makes the context allocate its own buffers for this block maximum, so that their addresses do not
    // change later.
    const bytes = this.#decodeFrame(Buffer.alloc(0), framing, this.#outputAt)
    assert(bytes === 0, 'The LZ4 library must accept an empty frame')
    this.#idleContext = Buffer.from(this.#memory.subarray(this.#context, this.#contextEnd))
  }

  /** A view is detached when the memory grows. */
  get #memory(): Buffer {
    if (this.#view.length === 0) this.#view = Buffer.from(this.#exports.c.buffer)
    return this.#view
  }
}
