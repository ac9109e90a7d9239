#cloud-config
# Prepares a Debian or Ubuntu machine for a node. docs/operating/install.md then installs it.
#
# Every process of a machine can read its user data, so certificates and keys do not belong here.
package_update: true
package_upgrade: true
packages: [curl, libstdc++6]
ssh_pwauth: false
# install.sh logs in as root, with the key pair of the machine.
disable_root: false
ntp:
  enabled: true
  ntp_client: chrony
write_files:
  # The epoch key is in the memory of the node.
  - path: /etc/sysctl.d/60-holdfast.conf
    content: |
      fs.suid_dumpable = 0
  - path: /etc/systemd/system/holdfast.service.d/openstack.conf
    content: |
      [Unit]
      After=time-sync.target
runcmd:
  - [sysctl, --system]
