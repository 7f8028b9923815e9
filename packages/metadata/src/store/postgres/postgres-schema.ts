/**
 * The tables of a cluster in PostgreSQL, and the function that executes each request. README.md has the invariants.
 *
 * Keys and values are `bytea`, so neither the database's encoding nor its collation matters. They travel as base64 in
 * JSON, so a request consists of ASCII without quotes or backslashes. A key may be longer than an index entry, so it is
 * indexed by its hash and by its start.
 *
 * A change of anything here needs a new SCHEMA_VERSION, because the first broker's definitions stay in the database.
 */

export const SCHEMA_VERSION = 1
/** The number of revisions whose tokens are retained. A process that has seen none of them must start again. */
export const TOKENS_MAX = 10_000
/** A page of changes ends with the revision that reaches this size. */
const PAGE_BYTES_MAX = 4 * 1024 * 1024
const PAGE_REVISIONS_MAX = 200
const INDEXED_BYTES = 128

/**
 * The system identifier and the WAL timeline of a primary, as `SYSTEM/TIMELINE`. The first 8 digits of a WAL file name
 * are its timeline.
 */
export const LINEAGE_SQL = `(SELECT system_identifier FROM pg_catalog.pg_control_system())::text || '/' ||
  ('x' || pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 8))::bit(32)::bigint::text`

/** Other tables in the database do not affect how often these are vacuumed. */
const VACUUM = 'autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000'

const TABLES = `
CREATE TABLE ottla_state (
  version integer PRIMARY KEY,
  revision bigint NOT NULL DEFAULT 0,
  lease_epoch bigint NOT NULL DEFAULT 0,
  generation uuid NOT NULL DEFAULT gen_random_uuid(),
  superseded text
) WITH (${VACUUM});
CREATE TABLE ottla_entries (
  digest bytea PRIMARY KEY,
  key bytea NOT NULL,
  value bytea NOT NULL,
  revision bigint NOT NULL,
  lease bigint
) WITH (${VACUUM});
CREATE INDEX ON ottla_entries (substr(key, 1, ${INDEXED_BYTES}));
CREATE INDEX ON ottla_entries (lease) WHERE lease IS NOT NULL;
CREATE TABLE ottla_revisions (revision bigint PRIMARY KEY, token uuid NOT NULL DEFAULT gen_random_uuid()) WITH (${VACUUM});
CREATE TABLE ottla_changes (revision bigint PRIMARY KEY, changes text NOT NULL) WITH (${VACUUM});
CREATE TABLE ottla_leases (id bigint PRIMARY KEY, ttl_ms bigint NOT NULL, renewals bigint NOT NULL DEFAULT 0) WITH (${VACUUM});
INSERT INTO ottla_state (version) VALUES (${SCHEMA_VERSION});
INSERT INTO ottla_revisions (revision) VALUES (0);`

/**
 * Returns why this server must not serve the request, or null. Records the proof of a failover or a rollback for other
 * processes.
 */
const REFUSAL = `
DECLARE
  state ottla_state;
  seen bigint := request->'seen'->>'revision';
BEGIN
  IF pg_is_in_recovery() THEN RETURN 'standby'; END IF;
  IF current_setting('transaction_read_only')::boolean THEN RETURN 'read-only'; END IF;
  SELECT * INTO STRICT state FROM ottla_state;
  IF state.version <> ${SCHEMA_VERSION} THEN RETURN 'other-version'; END IF;
  -- The mark also holds if the lineage could not be read.
  IF state.superseded = coalesce(lineage, state.superseded) THEN RETURN 'superseded'; END IF;
  IF split_part(request->>'lineage', '/', 1) = split_part(lineage, '/', 1)
    AND split_part(request->>'lineage', '/', 2)::bigint > split_part(lineage, '/', 2)::bigint THEN
    UPDATE ottla_state SET superseded = lineage WHERE version = state.version;
    RETURN 'superseded';
  END IF;
  IF seen IS NULL THEN RETURN NULL; END IF;
  IF state.generation <> (request->'seen'->>'generation')::uuid THEN RETURN 'rolled-back'; END IF;
  IF EXISTS (SELECT FROM ottla_revisions WHERE revision = seen AND token = (request->'seen'->>'token')::uuid) THEN
    RETURN NULL;
  END IF;
  IF seen < (SELECT min(revision) FROM ottla_revisions) THEN RETURN 'too-old'; END IF;
  UPDATE ottla_state SET generation = gen_random_uuid() WHERE generation = state.generation;
  RETURN 'rolled-back';
END`

/** Applies the changes as the next revision. The caller has locked the row of `ottla_state`. */
const WRITE = `
DECLARE
  written bigint;
  deleted jsonb;
BEGIN
  UPDATE ottla_state SET revision = revision + 1 WHERE version = ${SCHEMA_VERSION} RETURNING revision INTO STRICT written;
  INSERT INTO ottla_entries
    SELECT sha256(decode(put->>0, 'base64')), decode(put->>0, 'base64'), decode(put->>1, 'base64'), written, owner
    FROM jsonb_array_elements(puts) put
    ON CONFLICT (digest) DO UPDATE SET value = excluded.value, revision = excluded.revision, lease = excluded.lease;
  WITH gone AS (
    DELETE FROM ottla_entries
    WHERE digest = ANY (ARRAY(SELECT sha256(decode(name, 'base64')) FROM jsonb_array_elements_text(deletes) name))
    RETURNING key
  )
  SELECT jsonb_agg(jsonb_build_array(name, NULL) ORDER BY place) INTO deleted
    FROM jsonb_array_elements_text(deletes) WITH ORDINALITY names (name, place)
    WHERE decode(name, 'base64') IN (SELECT key FROM gone);
  INSERT INTO ottla_changes VALUES (written, (puts || coalesce(deleted, '[]'))::text);
  INSERT INTO ottla_revisions (revision) VALUES (written);
  -- The lower bounds keep these scans away from the index entries of rows that were deleted earlier.
  DELETE FROM ottla_changes WHERE revision BETWEEN written - retained - 100 AND written - retained;
  DELETE FROM ottla_revisions WHERE revision = written - ${TOKENS_MAX};
END`

/**
 * Each statement that returns a revision together with data reads both from one snapshot. The first row is the head of
 * the response.
 */
const REQUEST = `
DECLARE
  op text := request->>'op';
  lease_id bigint := request->>'lease';
  prefix bytea := decode(request->>'prefix', 'base64');
  after bigint := request->>'after';
  lineage text;
  refusal text;
  head jsonb;
  number bigint;
  keys jsonb;
BEGIN
  BEGIN
    lineage := ${LINEAGE_SQL};
  EXCEPTION WHEN OTHERS THEN
    -- A standby has no current WAL file, and a managed service may withhold these functions.
    lineage := NULL;
  END;
  refusal := ottla_refusal(request, lineage);
  head := jsonb_build_object(
    'status', coalesce(refusal, 'ok'), 'lineage', lineage, 'started', extract(epoch FROM pg_postmaster_start_time())::text);
  IF refusal IS NOT NULL THEN
    RETURN NEXT head;
    RETURN;
  END IF;

  IF op IN ('commit', 'grant', 'end') THEN
    PERFORM FROM ottla_state WHERE generation = (request->'seen'->>'generation')::uuid FOR UPDATE;
    IF NOT FOUND THEN
      RETURN NEXT head || '{"status": "rolled-back"}';
      RETURN;
    END IF;
  END IF;

  CASE op
  WHEN 'read' THEN
    RETURN QUERY SELECT body FROM (
      SELECT NULL::bytea AS key, head || latest AS body FROM ottla_latest
      UNION ALL
      SELECT key, jsonb_build_array(encode(key, 'base64'), encode(value, 'base64'), revision) FROM ottla_entries
      WHERE substr(key, 1, ${INDEXED_BYTES})
          BETWEEN substr(prefix, 1, ${INDEXED_BYTES}) AND substr(prefix, 1, ${INDEXED_BYTES}) || decode('ff', 'hex')
        AND substr(key, 1, length(prefix)) = prefix
    ) parts ORDER BY key NULLS FIRST;
    RETURN;
  WHEN 'changes' THEN
    RETURN QUERY SELECT body FROM (
      SELECT NULL::bigint AS revision, head || latest AS body FROM ottla_latest
      UNION ALL
      SELECT revision, jsonb_build_array(revision, changes::jsonb) FROM (
        SELECT revision, changes, sum(octet_length(changes)) OVER (ORDER BY revision) - octet_length(changes) AS earlier
        FROM ottla_changes WHERE revision BETWEEN after + 1 AND after + ${PAGE_REVISIONS_MAX}
      ) page WHERE earlier < ${PAGE_BYTES_MAX}
    ) parts ORDER BY revision NULLS FIRST;
    RETURN;
  WHEN 'commit' THEN
    IF lease_id IS NOT NULL AND NOT EXISTS (SELECT FROM ottla_leases WHERE id = lease_id) THEN
      head := head || '{"outcome": "lease-gone"}';
    ELSIF EXISTS (
      SELECT FROM jsonb_array_elements(request->'compares') compare
      WHERE (compare->>1)::bigint <>
        coalesce((SELECT revision FROM ottla_entries WHERE digest = sha256(decode(compare->>0, 'base64'))), 0)
    ) THEN
      head := head || '{"outcome": "conflict"}';
    ELSE
      PERFORM ottla_write(request->'puts', request->'deletes', lease_id, (request->>'retained')::bigint);
      head := head || '{"outcome": "committed"}';
    END IF;
  WHEN 'grant' THEN
    UPDATE ottla_state SET lease_epoch = lease_epoch + 1 WHERE version = ${SCHEMA_VERSION} RETURNING lease_epoch INTO number;
    INSERT INTO ottla_leases (id, ttl_ms) VALUES (lease_id, (request->>'ttlMs')::bigint);
    head := head || jsonb_build_object('epoch', number);
  WHEN 'renew' THEN
    UPDATE ottla_leases SET renewals = renewals + 1 WHERE id = lease_id RETURNING ttl_ms INTO number;
    head := head || jsonb_build_object('ttlMs', number);
  WHEN 'end' THEN
    DELETE FROM ottla_leases WHERE id = lease_id AND renewals = coalesce((request->>'renewals')::bigint, renewals);
    IF FOUND THEN
      SELECT jsonb_agg(encode(key, 'base64') ORDER BY key) INTO keys FROM ottla_entries WHERE lease = lease_id;
      IF keys IS NOT NULL THEN PERFORM ottla_write('[]', keys, NULL, (request->>'retained')::bigint); END IF;
    END IF;
  WHEN 'leases' THEN
    IF (request->>'writes')::boolean THEN
      UPDATE ottla_state SET revision = revision WHERE version = ${SCHEMA_VERSION};
    END IF;
    head := head || jsonb_build_object('leases', (
      SELECT coalesce(jsonb_agg(jsonb_build_object('id', id::text, 'ttlMs', ttl_ms, 'renewals', renewals)), '[]')
      FROM ottla_leases));
  WHEN 'status' THEN
    NULL;
  END CASE;
  RETURN QUERY SELECT head || latest FROM ottla_latest;
END`

const LATEST = `
CREATE VIEW ottla_latest AS
  SELECT jsonb_build_object('latest', jsonb_build_object(
    'revision', state.revision,
    'generation', state.generation,
    'token', (SELECT token FROM ottla_revisions WHERE revision = state.revision))) AS latest
  FROM ottla_state state;`

export const READ_COMMITTED = 'SET TRANSACTION ISOLATION LEVEL READ COMMITTED'

/**
 * A role or a database may set any default, so each request overrides those that matter, for its own transaction.
 *
 * - Only READ COMMITTED lets a commit see the one that it has waited for.
 * - A revision must be durable before it is visible.
 * - The timeouts free the server of a request that its client has abandoned. `tcp_user_timeout` ends a response that is
 *   not being read, whose snapshot would prevent vacuuming.
 */
export const TRANSACTION_SETTINGS: readonly string[] = [
  READ_COMMITTED,
  'SET LOCAL synchronous_commit = on',
  'SET LOCAL lock_timeout = 4000',
  'SET LOCAL statement_timeout = 60000',
  'SET LOCAL tcp_user_timeout = 30000',
  'SET LOCAL client_min_messages = error',
]

/**
 * Creates everything in one transaction, unless it exists. The lock serializes brokers that start together, and ends
 * with the transaction.
 */
export function installStatements(schema: string): string[] {
  const create = (signature: string, body: string): string =>
    // A plan that is cached while a table is small must not scan the table when it is large.
    `CREATE FUNCTION ${signature} LANGUAGE plpgsql
      SET search_path = pg_catalog, "${schema}", pg_temp SET enable_seqscan = off SET jit = off
      SET plan_cache_mode = force_generic_plan AS $body$${body}$body$;`
  return [
    ...TRANSACTION_SETTINGS,
    `SET LOCAL search_path = "${schema}"`,
    `SELECT pg_advisory_xact_lock(hashtextextended('ottla.${schema}', 0))`,
    `DO $install$ BEGIN
      IF ${isInstalledSql(schema)} THEN RETURN; END IF;
      ${TABLES}
      ${LATEST}
      ${create('ottla_refusal(request jsonb, lineage text) RETURNS text', REFUSAL)}
      ${create('ottla_write(puts jsonb, deletes jsonb, owner bigint, retained bigint) RETURNS void', WRITE)}
      ${create('ottla_request(request jsonb) RETURNS SETOF jsonb', REQUEST)}
    END $install$`,
  ]
}

/** Lets a server that was marked as a former primary serve again. Returns a row if it was marked. */
export function unfenceStatements(schema: string): string[] {
  const update = `UPDATE "${schema}".ottla_state SET superseded = NULL WHERE superseded IS NOT NULL RETURNING version`
  return [...TRANSACTION_SETTINGS, update]
}

/** Reads the catalog's tables, because its caches may not yet show what another transaction has just created. */
export function isInstalledSql(schema: string): string {
  return `EXISTS (SELECT FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE n.nspname = '${schema}' AND c.relname = 'ottla_state')`
}
