# Loops over the cluster.json that kubedrill writes beside a copy of this file, for each cluster of VMs:
#   cd ~/.local/state/kubedrill/vagrant/NAME && vagrant status
# What the settings are and why is decided in kubedrill/cluster/nodes/vagrant/spec.py.
require "json"

file = File.join(__dir__, "cluster.json")
abort "There is no #{file}: make a cluster (invoke up --provider vagrant), then go to its directory below ~/.local/state/kubedrill/vagrant" unless File.exist?(file)
spec = JSON.parse(File.read(file))

# vagrant-libvirt tries to create each disk, and recognises one that exists by the English text of
# libvirtd's error. libvirtd may speak another language, so these disks are looked up instead.
look_up_disks = lambda do |names|
  require "libvirt"
  lookup = Module.new do
    define_method(:create_vol_xml) do |xml, *flags|
      name = xml[%r{<name>(.*?)</name>}, 1]
      names.include?(name) ? lookup_volume_by_name(name) : super(xml, *flags)
    end
  end
  ::Libvirt::StoragePool.prepend(lookup)
end

Vagrant.configure("2") do |config|
  config.vm.synced_folder ".", "/vagrant", disabled: true
  config.vm.box_check_update = false
  config.vm.boot_timeout = spec["boot_timeout"]
  config.vm.guest = :debian
  config.ssh.username = spec["user"]
  config.ssh.insert_key = false

  spec["machines"].each do |given|
    config.vm.define given["name"] do |machine|
      machine.vm.box = given["box"]
      machine.vm.box_url = given["box_url"]
      machine.ssh.private_key_path = given["keys"]
      given.fetch("libvirt", nil)&.then do |it|
        machine.vm.provider :libvirt do |libvirt|
          it["settings"].each { |setting, value| libvirt.public_send("#{setting}=", value) }
          libvirt.serial type: "file", source: { path: it["console"] }
          it["arguments"].each { |word| libvirt.qemuargs value: word }
          it["disks"].each { |disk| libvirt.storage :file, **disk.transform_keys(&:to_sym) }
          look_up_disks.call(it["disks"].map { |disk| disk["path"] })
        end
      end
      given.fetch("virtualbox", nil)&.then do |it|
        machine.vm.network :private_network, **it["network"].transform_keys(&:to_sym)
        machine.vm.provider :virtualbox do |virtualbox|
          it["settings"].each { |setting, value| virtualbox.public_send("#{setting}=", value) }
          it["customize"].each { |words| virtualbox.customize(words.map { |word| word == "ID" ? :id : word }) }
        end
      end
    end
  end
end
