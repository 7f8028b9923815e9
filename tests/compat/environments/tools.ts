/**
 * Installs the bundlers, test runners, tracers and package managers into a folder that later runs reuse. Projects are
 * created below it.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { installProjectOnce } from '../../support/install-once.ts'
import { succeed } from '../../support/processes.ts'

export const SLOW_MS_MAX = 600_000

/** No tool may report to its makers, or look for updates. */
export const QUIET = {
  NEXT_TELEMETRY_DISABLED: '1',
  YARN_ENABLE_TELEMETRY: '0',
  npm_config_update_notifier: 'false',
  pnpm_config_update_notifier: 'false',
}

/** The packages by subfolder. Two versions of a tool need two folders. */
const PACKAGES = {
  '.': [
    ...['webpack@5.114.4', 'next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1', 'pnpm@10.34.10', 'yarn@1.22.22'],
    ...['jest@30.5.2', 'jest-environment-jsdom@30.5.2', 'vitest@4.1.12', 'jsdom@29.1.1'],
    ...['dd-trace@5.138.0', '@sentry/node@11.27.0', '@opentelemetry/instrumentation-kafkajs@0.32.0'],
    ...['@opentelemetry/api@1.9.1', '@opentelemetry/sdk-trace-node@2.12.2', 'newrelic@14.5.1'],
  ],
  other: ['jest@29.7.0', 'jest-environment-jsdom@29.7.0', '@yarnpkg/cli-dist@4.19.0'],
}

export async function installTools(tools: string): Promise<void> {
  for (const [name, packages] of Object.entries(PACKAGES))
    await installProjectOnce(join(tools, name), ['--ignore-scripts', ...packages])
}

export async function install(folder: string, packages: readonly string[]): Promise<void> {
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{ "private": true }')
  const args = ['install', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund', ...packages]
  await succeed('npm', args, { cwd: folder, timeoutMs: SLOW_MS_MAX })
}
