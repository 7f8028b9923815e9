/** The library of `ottla backup`. */
export { createBackup } from './create.ts'
export { BackupDirectory, chooseBackup } from './directory.ts'
export { type Backup, bytesOf, damageOf, offsetCountOf } from './manifest.ts'
export { executeRestore } from './restore/execute.ts'
export { planRestore, type RestorePlan } from './restore/plan.ts'
export type { RestoreRequest, SettingChange } from './restore/request.ts'
export { ServedBackup } from './served-backup.ts'
export { checkFiles, Verifier } from './verification.ts'
