// The `Stratalog` resource. Its spec is the values of the brokers' chart, plus OWN_FIELDS. The
// types name only the fields that the operator itself reads.
import { API_VERSION } from '../../../src/manage/apply/kinds.ts'
import type { Kube, Settings, Type } from '../kube.ts'
import type { Reported } from '../status.ts'

/** The kind. */
export const STRATALOG: Type = { apiVersion: API_VERSION, kind: 'Stratalog' }

/** The schemas of the fields that the chart lacks. */
export const OWN_FIELDS = {
  featureLevel: {
    type: 'integer',
    minimum: 1,
    description: 'Raises stratalog.version once all brokers support it. That ends rollbacks.',
  },
  allowDowntime: {
    type: 'boolean',
    description: 'Restarts brokers although a topic that cannot spare a replica then pauses.',
  },
  encrypt: { type: 'boolean', description: 'Gives a new cluster a key for encryption at rest.' },
  platformUser: {
    type: 'boolean',
    description: "Leaves the pods' user and group ids to the platform, as OpenShift requires.",
  },
  deletionPolicy: {
    enum: ['Retain', 'Delete'],
    description: 'Whether the volumes are deleted with this resource. The bucket and keys stay.',
  },
}

/** One cluster. */
export interface Stratalog extends Reported {
  readonly spec: {
    readonly store: string
    readonly secret?: string
    readonly admin?: { readonly secret?: string }
    readonly brokers?: {
      readonly count?: number
      readonly tlsSecret?: string
      readonly storage?: { readonly size?: string; readonly className?: string }
      readonly zones?: { readonly enabled?: boolean }
      readonly podAnnotations?: object
    }
    readonly gateway?: { readonly tlsSecret?: string; readonly podAnnotations?: object }
    readonly external?: { readonly host?: string; readonly tlsSecret?: string }
    readonly networkPolicy?: { readonly clients?: readonly object[] }
    readonly podSecurityContext?: object
    readonly restore?: number
    readonly platformUser?: boolean
    readonly featureLevel?: number
    readonly allowDowntime?: boolean
    readonly encrypt?: boolean
    readonly deletionPolicy?: string
  }
}

/** Dependencies of the work in one namespace. */
export interface Context {
  readonly kube: Kube
  readonly settings: Settings
  /** Throws unless this instance leads. Each request of `kube` calls it too. */
  readonly demandLead: () => void
}

/** The chart's default and minimum. */
export const BROKERS_MIN = 3

/** Returns the wanted number of brokers. */
export const countOf = ({ spec }: Stratalog): number => spec.brokers?.count ?? BROKERS_MIN

/** Returns the DNS name of a Service. */
export const hostOf = ({ kube, settings }: Context, service: string): string =>
  `${service}.${kube.namespace}.svc.${settings.clusterDomain}`

/** Returns the names of the Secrets, by the folder of `secure init` that each holds. */
export const secretsOf = ({ spec, metadata: { name } }: Stratalog) => ({
  authority: `${name}-authority`,
  admin: spec.admin?.secret || `${name}-admin`,
  'broker-1': spec.secret || `${name}-broker`,
})

/** Returns the selector of the chart's objects. */
export const selectorOf = ({ metadata }: Stratalog): string =>
  `app.kubernetes.io/name=stratalog,app.kubernetes.io/instance=${metadata.name}`
