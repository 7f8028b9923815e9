/** The errors with which startup fails because of the environment. */
export { DuplicateBrokerError, UnregisteredBrokerError } from './cluster/membership/registration.ts'
export { LogDirectoryError } from './partition/storage/log-directories.ts'
