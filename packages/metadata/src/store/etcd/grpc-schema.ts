/**
 * Turns the text of a .proto file into gRPC methods, whose messages protobufjs encodes and decodes. Defines the
 * JavaScript types of 64-bit integers: a `uint64` is a bigint, and an `int64` is a number, which is rejected if it
 * would lose precision.
 */
import protobuf, { type Field, type Type } from 'protobufjs'

export interface Method<Request, Response> {
  readonly path: string
  /**
   * Omitted fields are not encoded. All other fields are encoded, even if they are zero, because the members of a oneof
   * require that.
   */
  encode(request: Request): Buffer
  /** An absent field is decoded as zero or empty, or as null if it is a message. Throws if the bytes are malformed. */
  decode(bytes: Buffer): Response
}

/**
 * Edition 2023 has explicit field presence by default. UTF-8 validation is disabled, because one invalid key must not
 * make a whole response unreadable.
 */
const PREAMBLE = 'edition = "2023"; option features.utf8_validation = NONE;'

export class GrpcSchema {
  readonly #root: protobuf.Root

  /** Parses the .proto source. `text` must not contain a `syntax` or `edition` statement. */
  constructor(text: string) {
    this.#root = protobuf.parse(`${PREAMBLE}${text}`).root
    this.#root.resolveAll()
  }

  /** `name` has the form SERVICE/METHOD. The caller supplies the type arguments, which must match the schema text. */
  method<Request extends object, Response>(name: string): Method<Request, Response> {
    const [serviceName, methodName] = name.split('/') as [string, string]
    const service = this.#root.lookupService(serviceName)
    const { resolvedRequestType: request, resolvedResponseType: response } = service.methods[methodName]!
    return {
      path: `/${service.fullName.slice(1)}/${methodName}`,
      encode: (message) => request!.encode(request!.fromObject(message)).finish() as Buffer,
      decode: (bytes) => plainMessage(response!, response!.decode(bytes)) as Response,
    }
  }
}

function plainMessage(type: Type, message: object): object {
  const plain: Record<string, unknown> = {}
  for (const field of type.fieldsArray) {
    const value: unknown = Reflect.get(message, field.name)
    plain[field.name] = Array.isArray(value) ? value.map((item) => plainValue(field, item)) : plainValue(field, value)
  }
  return plain
}

function plainValue({ name, type, long, resolvedType }: Field, value: unknown): unknown {
  if (resolvedType instanceof protobuf.Type && value !== null) return plainMessage(resolvedType, value as object)
  if (!long) return value
  const exact = (value as { toBigInt(): bigint }).toBigInt()
  if (type === 'uint64') return exact
  if (!Number.isSafeInteger(Number(exact))) throw new RangeError(`Cannot decode "${name}": ${exact} exceeds 2^53`)
  return Number(exact)
}
