/** Thrown if a PKCS#12 or JKS file cannot be read. The message is a sentence fragment and contains no secrets. */
export class KeyStoreError extends Error {
  override readonly name = 'KeyStoreError'
}
