/** The errors with which a start fails because of its environment. */
export { DuplicateBrokerError, UnregisteredBrokerError } from './cluster/membership/registration.ts'
export { LogDirectoryError } from './partition/storage/log-directories.ts'
