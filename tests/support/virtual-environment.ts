/** Names the Python for libraries from PyPI. Those from Debian need `PYTHON` of processes.ts instead. */
import { readFileSync } from 'node:fs'
import { REPOSITORY } from './processes.ts'

/**
 * The interpreter that `.python-version` names: 3.14, because lz4, pyiceberg and the recorded versions of aiokafka and
 * confluent-kafka have no wheels for 3.15. It is called by its full name, because only some systems apply that file to
 * `python3`, and only within the repository.
 */
export const VENV_PYTHON = `python${readFileSync(`${REPOSITORY}.python-version`, 'utf8').trim()}`
