# Starts a Kubernetes cluster of one machine on a host of lab.sh. Each component is a systemd unit.
# The kubelet has no cgroup controllers, so it does not enforce resource limits.
set -euo pipefail
state=/var/lib/kubernetes
address=$(hostname -i)
mkdir -p $state /root/.kube /etc/containerd /etc/cni/net.d
cd $state

start() {
  systemd-run -q --unit="lab-$1" -p Restart=always -p RestartSec=1 -p Delegate=yes -p KillMode=process \
    -p StartLimitIntervalSec=0 -E PATH="$PATH" "$(command -v "$1")" "${@:2}"
}

wait_for() {
  for _ in $(seq 300); do
    if "$@" >/dev/null 2>&1; then return 0; fi
    sleep 1
  done
  "$@"
}

if [ ! -e api.key ]; then
  openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=kubernetes -keyout api.key -out api.crt \
    -addext "subjectAltName=IP:$address,IP:10.96.0.1,DNS:kubernetes.default.svc" 2>/dev/null
  echo "$(openssl rand -hex 16),admin,admin,system:masters" >tokens.csv
fi
cat >/root/.kube/config <<END
apiVersion: v1
kind: Config
current-context: lab
contexts: [{ name: lab, context: { cluster: lab, user: admin } }]
clusters: [{ name: lab, cluster: { server: "https://$address:6443", certificate-authority: $state/api.crt } }]
users: [{ name: admin, user: { token: "$(cut -d, -f1 tokens.csv)" } }]
END
chmod 600 /root/.kube/config
access=--kubeconfig=/root/.kube/config

cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/sandbox:1"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = { bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }
END
rm -f /etc/cni/net.d/*
cat >/etc/cni/net.d/pods.conflist <<END
{ "cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "pods", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "10.244.0.0/24" } }] }
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
address: 127.0.0.1
clusterDNS: [$address]
clusterDomain: cluster.local
cgroupsPerQOS: false
enforceNodeAllocatable: []
evictionHard: {}
imageGCHighThresholdPercent: 100
failSwapOn: false
localStorageCapacityIsolation: false
featureGates: { KubeletInUserNamespace: true }
END
cat >Corefile <<END
cluster.local {
  bind $address
  kubernetes cluster.local {
    kubeconfig /root/.kube/config lab
    ttl 1
  }
}
. {
  bind $address
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END

# The kubelet insists on these values. Plain files stand in for the machine's read-only settings.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp -p /run)
  echo "${setting#*=}" >"$file"
  mount --bind "$file" "/proc/sys/${setting%=*}"
done

start containerd
start etcd --data-dir=$state/etcd
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$address" \
  --tls-cert-file=$state/api.crt --tls-private-key-file=$state/api.key \
  --token-auth-file=$state/tokens.csv --authorization-mode=RBAC \
  --service-account-issuer=https://kubernetes.default.svc --service-cluster-ip-range=10.96.0.0/16 \
  --service-account-key-file=$state/api.key --service-account-signing-key-file=$state/api.key \
  --kubelet-preferred-address-types=Hostname
wait_for ctr version
for image in /opt/images/*.tar; do ctr -n k8s.io images import "$image" >/dev/null; done
wait_for kubectl get --raw /readyz
start kube-controller-manager $access --leader-elect=false --root-ca-file=$state/api.crt \
  --service-account-private-key-file=$state/api.key
start kube-scheduler $access --leader-elect=false
start kube-proxy $access --conntrack-max-per-core=0 --cluster-cidr=10.244.0.0/24 --masquerade-all \
  --hostname-override=localhost
start kubelet $access --config=$state/kubelet.yaml --hostname-override=localhost --node-ip="$address" \
  --node-labels=topology.kubernetes.io/zone=zone-a
start coredns -conf $state/Corefile
# Lets programs on the host use the names of pods and Services.
printf 'nameserver %s\nsearch cluster.local\noptions ndots:5\n' "$address" >/etc/resolv.conf

# Nothing resizes these volumes, but claims of the default class may ask for more space.
{
  cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: local
  annotations: { storageclass.kubernetes.io/is-default-class: "true" }
provisioner: kubernetes.io/no-provisioner
allowVolumeExpansion: true
END
  for k in $(seq 40); do
    mkdir -p "/var/lib/containers/volumes/$k"
    cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: local-$k }
spec:
  storageClassName: local
  capacity: { storage: 10Gi }
  accessModes: [ReadWriteOnce]
  local: { path: /var/lib/containers/volumes/$k }
  nodeAffinity:
    required:
      nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }]
END
  done
} | kubectl apply --server-side -f - >/dev/null
wait_for kubectl wait --for=condition=Ready node/localhost --timeout=1s
wait_for kubectl get serviceaccount default
