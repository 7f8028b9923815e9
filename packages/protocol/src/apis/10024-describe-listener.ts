/**
 * DescribeListener (10024), an Ottla extension. Before a broker changes or removes a listener, it asks the others what
 * they present and trust on that listener. So does each step of `ottla setup rotate`.
 */
import { api } from '../codec.ts'
import { bool, bytes, int16, int32, string } from '../types.ts'

export const DescribeListener = api(10_024, 'DescribeListener', { versions: [0, 0], flexible: 0, listeners: ['broker'] }, {
  request: {
    name: string,
  },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode:      int16,
    /** Whether it is this broker's inter-broker listener. */
    isInterBroker:  bool,
    /** The broker's certificate chain as PEM. Empty if it has no such listener with TLS. */
    chain:          bytes,
    /** The certificates of its truststore as PEM. Empty if it trusts the public CAs. */
    trusted:        bytes,
    /** The user as which it logs in to other brokers. Empty without one, and from releases before 2.0. */
    user:           string.tag(0, 0).default('').ignorable(),
    /** The certificates that it presents to its metadata store, and those that it trusts there, as PEM. */
    storeChain:     bytes.tag(1, 0).ignorable(),
    storeTrusted:   bytes.tag(2, 0).ignorable(),
  },
})
