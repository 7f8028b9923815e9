/**
 * The entry point for a host of services. It exports what the host needs to reject a request before starting a thread,
 * and loads no router.
 */
export { rulesAt } from './access-policy.ts'
export {
  type AuditedAccess,
  type AuditedCaller,
  type AuditedChange,
  type AuditedRejection,
  type AuditPort,
  type ChangeResult,
  rejectionOf,
} from './audit.ts'
export { admitsToSignIn, guard, isGuess } from './guard.ts'
export { HttpError } from './http-error.ts'
export type {
  AccessPolicy,
  ClusterAddress,
  ForwardedCaller,
  OwnIdentity,
  PortPolicy,
  SaslMechanism,
  ServiceConfig,
  ServiceRequest,
  TokenAudiences,
  Traffic,
} from './service-config.ts'
export { type Arrival, serviceRequestOf } from './service-request.ts'
export { failureResponse, signOutResponse } from './sign-in/passwords.ts'
export { TrustedProxies } from './trusted-proxies.ts'
export { originsIn, respondToWebApp } from './web-apps.ts'
