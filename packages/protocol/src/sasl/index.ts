/** SCRAM, for clients and brokers. */

export {
  hmac,
  isProof,
  isScram,
  SCRAM_ITERATIONS_MAX,
  SCRAM_ITERATIONS_MIN,
  ScramClient,
  type ScramCredential,
  ScramError,
  type ScramMechanism,
  saltedPassword,
  scramCredential,
} from './scram.ts'
export { SCRAM_CODES, scramOfCode } from './scram-codes.ts'
