/** For tests: the definitions of Kafka's APIs, by API key. Files with a five-digit key define Ottla's own APIs. */
import { join } from 'node:path'
import { NodeDisk } from '@ottla/base/disk'
import type { AnyApi } from '../codec.ts'

const FOLDER = join(import.meta.dirname, '../apis')

const files = new NodeDisk().list(FOLDER).filter(({ name }) => /^\d\d-/.test(name))
const modules = await Promise.all(files.map(({ name }) => import(`../apis/${name}`)))

export const everyApi: ReadonlyMap<number, AnyApi> = new Map(
  modules.flatMap((module) => Object.values<AnyApi>(module)).map((api) => [api.key, api]),
)
