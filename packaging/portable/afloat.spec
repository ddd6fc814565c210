# The RPM for RHEL 9 and its relatives. packaging/portable/build supplies the finished files.
# The scriptlets call systemctl themselves, because Debian's rpmbuild lacks systemd's macros.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_filedigest_algorithm 8
%global __provides_exclude_from ^/usr/lib/afloat/
%global __requires_exclude_from ^/usr/share/
%global __requires_exclude ^(%(ls %{afloat_files}/usr/lib/afloat | paste -sd'|'))

Name: afloat
Version: %{afloat_version}
Release: 1
Summary: Virtual IPs, load balancing and maintenance of a cluster
License: Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND MIT
Requires: ca-certificates, libcurl.so.4()(64bit), libexpat.so.1()(64bit), libldns.so.3()(64bit)
Requires(post,preun,postun): systemd
# libcurl-minimal has no SMTP, which alerts by mail need. Fedora and RHEL give the complete library this further name.
Recommends: libcurl-full, logrotate, nftables, util-linux

%description
Afloat keeps services available: one agent per server, in place of keepalived,
HAProxy and the glue between them.

%install
cp -a %{afloat_files}/. %{buildroot}

%pre
%include %{afloat_floor}
if [ "$1" -gt 1 ]; then may_replace "$(rpm --query --queryformat '%%{VERSION}' afloat)" || exit 1; fi

%post
systemd-sysusers afloat.conf
systemd-tmpfiles --create afloat.conf || :
if [ "$1" -eq 1 ]; then
  systemctl --no-reload preset afloat.service || :
  if [ ! -e /etc/afloat/afloat.yaml ] && [ ! -e /var/lib/afloat/server.key ]; then
    echo "afloat: start a cluster with afloat init, or paste the line that afloat invite prints on a member"
  fi
fi
if [ -e /usr/local/bin/afloat ]; then echo "afloat: /usr/local/bin/afloat hides the program of this package: remove it" >&2; fi
if [ -d /run/systemd/system ]; then systemctl daemon-reload || :; fi

%preun
if [ "$1" -eq 0 ]; then
  systemctl --no-reload disable afloat.service || :
  if [ -d /run/systemd/system ]; then systemctl stop afloat.service || :; fi
  /usr/bin/afloat agent --remove-leftovers || :
fi

%postun
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || :
  if [ "$1" -ge 1 ]; then systemctl try-restart afloat.service || :; fi
fi

%files
%dir /etc/afloat
%config /etc/afloat/afloat.yaml.example
%config(noreplace) /etc/logrotate.d/afloat
%config(noreplace) /etc/ufw/applications.d/afloat
/usr/bin/afloat
/usr/lib/afloat
/usr/lib/firewalld/services/afloat.xml
/usr/lib/systemd/system/afloat.service
/usr/lib/systemd/system-generators/afloat-generator
/usr/lib/sysusers.d/afloat.conf
/usr/lib/tmpfiles.d/afloat.conf
/usr/libexec/afloat
/usr/share/afloat
/usr/share/bash-completion/completions/afloat
/usr/share/fish/vendor_completions.d/afloat.fish
/usr/share/zsh/site-functions/_afloat
%doc /usr/share/doc/afloat
%doc /usr/share/man/man1/*
