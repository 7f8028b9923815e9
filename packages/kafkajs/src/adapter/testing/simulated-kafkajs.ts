/**
 * Loads the real kafkajs on simulated time and a simulated network. Its source is not changed: each file is compiled as
 * Node compiles a CommonJS module, with further parameters that hide the global timers, `Date` and `Math`. Nothing
 * global is replaced.
 */
// biome-ignore-all lint/style/noRestrictedImports: This file reads the sources of real kafkajs.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { compileFunction } from 'node:vm'
import { gzipSync, unzipSync } from 'node:zlib'
import { getOrInsert, type Random } from '@ottla/base'
import type { Connection, Network } from '@ottla/base/network'
import type { Clock, Timer, Timers } from '@ottla/base/time'
import type * as Api from '../../../types/index.js'

type Globals = ReturnType<typeof globalsOf>
type Listener = (value?: unknown) => void

/**
 * kafkajs polls each idle connection's empty queue with a negative delay. Once a second is enough, and makes simulated
 * time cheap.
 */
const IDLE_POLL_MS = 1000
/** kafkajs has a connection timeout of its own, which ends first. */
const CONNECT_MS_MAX = 3_600_000

/** Node's thread pool does not run on simulated time. */
const ZLIB = {
  gzip: (bytes: Buffer, done: (error: null, result: Buffer) => void) => done(null, gzipSync(bytes)),
  unzip: (bytes: Buffer, done: (error: null, result: Buffer) => void) => done(null, unzipSync(bytes)),
}

/** Compiles each file once, and creates any number of independent instances of the library. */
class Loader {
  readonly #compiled = new Map<string, ReturnType<typeof compileFunction>>()
  readonly #paths = new Map<string, string>()

  instantiate(globals: Globals): typeof Api {
    const modules = new Map<string, { exports: unknown }>()
    const load = (specifier: string, from: string): unknown => {
      if (specifier === 'zlib') return ZLIB
      const path = getOrInsert(this.#paths, `${from} ${specifier}`, () => createRequire(from).resolve(specifier))
      if (!path.endsWith('.js')) return createRequire(from)(path)
      if (!modules.has(path)) {
        const module = { exports: {} }
        modules.set(path, module)
        const scope = { module, exports: module.exports, require: (other: string) => load(other, path), ...globals }
        const compile = () => compileFunction(readFileSync(path, 'utf8'), Object.keys(scope), { filename: path })
        getOrInsert(this.#compiled, path, compile)(...Object.values(scope))
      }
      return modules.get(path)!.exports
    }
    return load('kafkajs', import.meta.filename) as typeof Api
  }
}

const LOADER = new Loader()

export function simulatedKafkajs(time: Clock & Timers, random: Random): typeof Api {
  return LOADER.instantiate(globalsOf(time, random))
}

function globalsOf(time: Clock & Timers, random: Random) {
  const cancel = (timer?: Timer | null): void => timer?.cancel()
  return {
    setTimeout: (callback: () => void, delayMs: number) =>
      time.after(delayMs < 0 ? IDLE_POLL_MS : Math.max(1, Number(delayMs) || 1), callback),
    setInterval(callback: () => void, intervalMs: number): Timer {
      const tick = (): void => {
        timer = time.after(intervalMs, tick)
        callback()
      }
      let timer = time.after(intervalMs, tick)
      return { cancel: () => timer.cancel() }
    },
    clearTimeout: cancel,
    clearInterval: cancel,
    Date: new Proxy(Date, { get: (real, name) => (name === 'now' ? () => time.wallMs() : Reflect.get(real, name)) }),
    Math: Object.create(Math, { random: { value: () => random.float() } }) as Math,
  }
}

/** Returns sockets with the few members that kafkajs uses. */
export function socketFactoryOf(network: Network): Api.ISocketFactory {
  return ({ host, port, onConnect }) => {
    const listeners = new Map<string, Listener>()
    const ended = new AbortController()
    let connection: Connection | null = null
    const onOpen = (opened: Connection): void => {
      connection = opened
      opened.handlers = {
        onData: (bytes) => listeners.get('data')?.(Buffer.from(bytes)),
        onClose: (error) => listeners.get(error === null ? 'end' : 'error')?.(error),
      }
      onConnect()
    }
    network
      .connect({ host, port, timeoutMs: CONNECT_MS_MAX, signal: ended.signal })
      .then(onOpen, (error: unknown) => listeners.get('error')?.(error))
    const socket = {
      on: (name: string, listener: Listener) => listeners.set(name, listener),
      write: (bytes: Buffer) => connection?.write([bytes]),
      // kafkajs keeps listening to a socket that it has ended, and would take its close for the close of its successor.
      end(): void {
        listeners.clear()
        ended.abort()
        connection?.end()
        connection = null
      },
      unref() {},
    }
    return socket as unknown as ReturnType<Api.ISocketFactory>
  }
}
