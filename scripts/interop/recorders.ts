/** The programs of `npm run record`. Each rewrites files of the repository with which a test compares. */
import { KAFKA, type Program } from './programs.ts'

export const RECORDERS: readonly Program[] = [
  {
    name: 'authorizer',
    path: 'compat/authorizer/record.ts',
    summary: 'Records the decisions of Kafka’s authorizer for random ACLs',
    needs: [KAFKA],
  },
  {
    name: 'chart-manifests',
    path: 'chaos/kubernetes/manifests.ts',
    summary: 'Generates the manifests in deploy/kubernetes from the Helm chart',
    needs: ['Helm'],
  },
  {
    name: 'kafka-scripts',
    path: 'compat/kafka-scripts/record.ts',
    summary: "Records the output of Kafka's scripts, with which a test compares the image's scripts",
    needs: [KAFKA],
  },
  {
    name: 'oracle',
    path: 'compat/oracle/record.ts',
    usage: '[--new] [API…]',
    summary: 'Records Apache Kafka’s responses for the oracle tests',
    needs: [KAFKA],
  },
  {
    name: 'oracle-removed',
    path: 'compat/oracle/record-removed-versions.ts',
    usage: '[API…]',
    summary: 'Records the responses of Kafka 3.9 to the request versions that Kafka 4 has removed',
    needs: [KAFKA],
  },
]
