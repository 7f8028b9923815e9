/**
 * Chooses between a default data directory and the setting `log.dirs`. `--brokers` has such a default, and so has the
 * systemd unit, which passes it as `--data`. Any other `--data` is the operator's choice, and always holds.
 */
import { type Disk, DiskError } from '@ottla/base/disk'
import { configFor, DEFAULTS, type StartOptions } from '@ottla/broker/options'

/** The entries that show a directory to be that of a broker, or of the brokers of `--brokers`. */
const SIGNS_OF_DATA = ['meta.properties', 'broker-1']
/** The values in Kafka's sample files. No operator chose them, and the system deletes what they hold. */
const SAMPLES = ['/tmp/kafka-logs', '/tmp/kraft-combined-logs', '/tmp/kraft-broker-logs']

interface Start {
  readonly disk: Pick<Disk, 'list'>
  /** Whether the command has `--brokers`, whose brokers share one directory. */
  readonly isShared: boolean
  /** The values of `--set`. */
  readonly assignments: readonly string[]
}

/** Returns options that use `log.dirs` instead of a default directory that has no data. Throws ConfigError. */
export function withIntendedDirectory(options: StartOptions, { disk, isShared, assignments }: Start): StartOptions {
  const { dataDirectory = isShared ? DEFAULTS['log.dirs'] : undefined, ...others } = options
  // These are the arguments of deploy/ottla.service, also of the copies that earlier releases have installed.
  const isOfUnit = assignments.includes(`cluster.id.file=${dataDirectory}-identity/cluster.id`)
  const isDefault = options.dataDirectory === undefined || isOfUnit
  if (dataDirectory === undefined || !isDefault || mayHaveData(disk, dataDirectory)) return options
  const defaultSettings = { ...options.defaultSettings, 'log.dirs': dataDirectory }
  const configured = configFor({ ...others, defaultSettings }).config.logDirs.join()
  if (configured === dataDirectory || SAMPLES.includes(configured)) return options
  return isShared ? { ...others, dataDirectory: configured } : others
}

function mayHaveData(disk: Pick<Disk, 'list'>, directory: string): boolean {
  return directory.split(',').some((path) => {
    try {
      return disk.list(path.trim()).some(({ name }) => SIGNS_OF_DATA.includes(name))
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      return error.code !== 'ENOENT'
    }
  })
}
