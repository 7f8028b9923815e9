/**
 * Chooses between `--data` and the setting `log.dirs`. The systemd unit always passes `--data`, so a cluster that is
 * created there would miss the disk that its operator has named in the settings.
 */
import { type Disk, DiskError } from '@ottla/base/disk'
import { configFor, DEFAULTS, type StartOptions } from '@ottla/broker/options'

/** The entries that show a directory to be that of a broker, or of the brokers of `--brokers`. */
const SIGNS_OF_DATA = ['meta.properties', 'broker-1']
/** The values in Kafka's sample files. No operator chose them, and the system deletes what they hold. */
const SAMPLES = ['/tmp/kafka-logs', '/tmp/kraft-combined-logs', '/tmp/kraft-broker-logs']

/**
 * Returns options that use the configured `log.dirs`, unless the data is in the directory of `--data` already.
 * `isShared` is true with `--brokers`, whose brokers share one directory. Throws ConfigError.
 */
export function withIntendedDirectory(
  options: StartOptions,
  { disk, isShared }: { readonly disk: Pick<Disk, 'list'>; readonly isShared: boolean },
): StartOptions {
  const { dataDirectory = isShared ? DEFAULTS['log.dirs'] : undefined, ...others } = options
  if (dataDirectory === undefined || mayHaveData(disk, dataDirectory)) return options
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
