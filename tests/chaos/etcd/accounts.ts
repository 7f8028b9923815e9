/** Manages the users of a real etcd, as `etcdctl user`, `role` and `auth` do. */
import { type Account, type EtcdChannel, GrpcSchema } from '@ottla/metadata/testing/internals.ts'
import type { EtcdMember } from '../../support/etcd-process.ts'
import { openChannel } from '../../support/etcd-store.ts'

const TIMEOUT = { timeoutMs: 5_000 }
const READ_AND_WRITE = 2

const schema = new GrpcSchema(`
  package etcdserverpb;
  service Auth {
    rpc UserAdd(User) returns (Empty);
    rpc UserChangePassword(User) returns (Empty);
    rpc UserGrantRole(UserRole) returns (Empty);
    rpc UserRevokeRole(UserRole) returns (Empty);
    rpc RoleAdd(Role) returns (Empty);
    rpc RoleGrantPermission(Role) returns (Empty);
    rpc AuthEnable(Empty) returns (Empty);
    rpc AuthDisable(Empty) returns (Empty);
  }
  message Empty {}
  message User { string name = 1; string password = 2; }
  message UserRole { string user = 1; string role = 2; }
  message Permission { int32 type = 1; string key = 2; string range_end = 3; }
  message Role { string name = 1; Permission perm = 2; }
`)

const ROOT: Account = { user: 'root', password: 'secret' }

export class Operator implements Disposable {
  readonly root = ROOT
  readonly #channel: EtcdChannel

  /** Creates the user `root`. Authentication stays disabled. */
  static async of(etcd: EtcdMember): Promise<Operator> {
    const operator = new Operator(await openChannel([etcd.address], ROOT))
    await operator.addUser(ROOT)
    await operator.#call('RoleAdd', { name: 'root' })
    await operator.#call('UserGrantRole', { user: 'root', role: 'root' })
    return operator
  }

  private constructor(channel: EtcdChannel) {
    this.#channel = channel
  }

  /** Enables authentication, so that etcd rejects anonymous clients. */
  async enable(): Promise<void> {
    await this.#call('AuthEnable', {})
  }

  async disable(): Promise<void> {
    await this.#call('AuthDisable', {})
  }

  async addUser({ user: name, password }: Account): Promise<void> {
    await this.#call('UserAdd', { name, password })
  }

  /**
   * Adds an account that may read and write the keys under `PREFIX/`, as described in
   * docs/operate/etcd.md.
   */
  async addUserOf(prefix: string, account: Account = { user: 'ottla', password: 'o' }): Promise<Account> {
    await this.addUser(account)
    await this.#call('RoleAdd', { name: account.user })
    const perm = { type: READ_AND_WRITE, key: `${prefix}/`, rangeEnd: `${prefix}0` }
    await this.#call('RoleGrantPermission', { name: account.user, perm })
    await this.grantPermissions(account)
    return account
  }

  async grantPermissions({ user }: Account): Promise<void> {
    await this.#call('UserGrantRole', { user, role: user })
  }

  async revokePermissions({ user }: Account): Promise<void> {
    await this.#call('UserRevokeRole', { user, role: user })
  }

  async changePassword({ user: name }: Account, password: string): Promise<void> {
    await this.#call('UserChangePassword', { name, password })
  }

  [Symbol.dispose](): void {
    this.#channel[Symbol.dispose]()
  }

  async #call(method: string, request: object): Promise<void> {
    await this.#channel.call(schema.method(`Auth/${method}`), request, TIMEOUT)
  }
}
