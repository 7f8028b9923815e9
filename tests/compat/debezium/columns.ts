/** The columns of the Debezium test: each common type of PostgreSQL, with ordinary and extreme values. */

export interface TestColumn {
  readonly type: string
  readonly sqlType: string
  /** PostgreSQL's input for the first rows. The other rows are NULL. */
  readonly values: readonly string[]
  /** The expression that prints the column `X` in a form that DuckDB can cast. Default: `X::text`. */
  readonly printed?: string
}

const column = (type: string, sqlType: string, ...values: string[]): TestColumn => ({ type, sqlType, values })
/** DuckDB writes a year before Christ differently. */
const dated = (one: TestColumn): TestColumn => ({
  ...one,
  printed: `regexp_replace(X::text, '^(\\S+)(.*) BC$', '\\1 (BC)\\2')`,
})
const ODD_TIMES = ['infinity', '-infinity', '0044-03-15 BC', '12000-01-01']

export const COLUMNS: readonly TestColumn[] = [
  column('boolean', 'BOOLEAN', 'true', 'false'),
  column('smallint', 'INTEGER', '-32768', '5'),
  column('integer', 'INTEGER', '2147483647', '-1'),
  column('bigint', 'BIGINT', '9007199254740993', '-9223372036854775808'),
  column('real', 'FLOAT', '1.1', 'NaN', '-Infinity'),
  column('double precision', 'DOUBLE', '0.1', 'NaN', 'Infinity', '1e-300'),
  column('numeric(12,2)', 'DECIMAL(12,2)', '12.50', '-9999999999.99', '0'),
  column('numeric', 'DECIMAL(38,9)', '123.456', '1e5', '-0.000000001', '0', '12345678901234567890.5'),
  { ...column('money', 'DECIMAL(38,2)', '3.25', '-1000'), printed: 'X::numeric::text' },
  column('text', 'VARCHAR', 'é東😀 "quoted"\nline', ''),
  column('varchar(5)', 'VARCHAR', 'abc'),
  column('char(3)', 'VARCHAR', 'abc'),
  {
    ...column('bytea', 'BLOB', '\\x00ff5c', '\\x'),
    printed: `regexp_replace(encode(X, 'hex'), '..', '\\\\x\\&', 'g')`,
  },
  column('uuid', 'VARCHAR', 'f47ac10b-58cc-4372-a567-0e02b2c3d479'),
  column('json', 'VARCHAR', '[1, 2]'),
  column('jsonb', 'VARCHAR', '{"a": 1}'),
  column('mood', 'VARCHAR', 'happy'),
  { ...column('inet', 'VARCHAR', '10.0.0.1/8'), printed: 'abbrev(X)' },
  dated(column('date', 'DATE', '2026-05-01', ...ODD_TIMES)),
  column('time(3)', 'TIME', '12:00:00.123'),
  column('time', 'TIME', '12:00:00.123456', '24:00:00', '00:00'),
  column('timetz', 'TIME WITH TIME ZONE', '12:00:00.5+00'),
  dated(column('timestamp(3)', 'TIMESTAMP', '2026-05-01 12:00:00.123', ...ODD_TIMES)),
  dated(column('timestamp', 'TIMESTAMP', '1969-12-31 23:59:59.999999', ...ODD_TIMES)),
  dated(column('timestamptz', 'TIMESTAMP WITH TIME ZONE', '2026-05-01 12:00:00.123456+02', ...ODD_TIMES)),
  column('interval', 'INTERVAL', '1 year 2 months 3 days 04:05:06.5', '-1 day', '0'),
  column('integer[]', 'INTEGER[]', '{1,NULL,3}', '{}'),
  column('text[]', 'VARCHAR[]', '{a,b}'),
  column('numeric[]', 'DECIMAL(38,2)[]', '{1.25,2}'),
  column('date[]', 'DATE[]', '{2026-05-01}'),
].map((one) => (one.type.endsWith('[]') ? { ...one, printed: 'to_json(X)::text' } : one))
