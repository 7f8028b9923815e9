/** Next.js calls `register` when a server starts. */
export async function register(): Promise<void> {
  if (process.env.NEXT_RUNTIME === 'nodejs') (await import('./lib/lifecycle')).start()
}
