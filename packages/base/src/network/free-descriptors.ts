/**
 * Reserves some of the process's file descriptors for log files. The kernel always assigns the lowest free descriptor, so an accepted
 * connection with a high descriptor number shows that nearly all descriptors are in use. If no descriptor were free, libuv would close new
 * connections without reporting an error.
 */
import type { Socket } from 'node:net'
import { openFilesMax, presentOpenFilesMax } from '../process/process-limits.ts'
import { descriptorOf } from './socket-internals.ts'

/** The number of descriptors that accepted connections must leave free. */
const DESCRIPTORS_LEFT = 16

export class FreeDescriptors {
  readonly #readMax: () => number | null
  #filesMax: number

  constructor(readMax: () => number | null = presentOpenFilesMax) {
    this.#readMax = readMax
    this.#filesMax = readMax() ?? openFilesMax()
  }

  /** The open file limit of the process. */
  get filesMax(): number {
    return this.#filesMax
  }

  /** Whether the accepted connection has taken one of the reserved file descriptors, and must be closed. */
  usesReservedDescriptor(socket: Socket): boolean {
    const number = descriptorOf(socket) ?? 0
    if (number < this.#filesMax - DESCRIPTORS_LEFT) return false
    this.#filesMax = this.#readMax() ?? this.#filesMax
    return number >= this.#filesMax - DESCRIPTORS_LEFT
  }
}
